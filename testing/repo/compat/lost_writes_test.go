package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

const (
	// lostWritesFact marks the releases that report lost writes.
	lostWritesFact = "flag twok lost-writes --acknowledge"
	lostWritesDir  = "lost-writes"
	notesPattern   = "twok-lost-writes-*"
)

// lossReport is the part of /health and of an agent's report that names lost writes.
type lossReport struct {
	LostWrites struct {
		Member string `json:"member_id"`
	} `json:"lost_writes"`
}

// forgottenClaim lets the arbiter forget a claim, so that the member which has made it reports lost
// writes. It stores that member's note before and after the acknowledgement.
func (p *tour) forgottenClaim() {
	if !p.seen[lostWritesFact] {
		return
	}
	generation := p.WaitForWhole().Generation
	_, whole := request(p, "GET", p.Arbiter, "")
	first := p.LeaderSite()
	second := lab.Other(first)
	p.Must(p.Site(second).Kill())
	p.put(first, "/forgotten")
	lab.Until(p, "the claim is confirmed", func() bool {
		r, err := p.Record(p.WaitContext())
		return err == nil && r.Generation > generation && r.Confirmed.Index != 0
	})
	p.Must(p.Site(first).Kill())
	claimed, _ := request(p, "GET", p.Arbiter, "")
	swap, _ := request(p, "PUT", p.Arbiter, string(whole), "If-Match", claimed.Header.Get("ETag"))
	if swap.StatusCode >= http.StatusMultipleChoices {
		p.Fatalf("putting the earlier record back: %s", swap.Status)
	}
	p.Must(p.Site(second).Start())
	p.put(second, "/kept")
	p.Must(p.Site(first).Start())
	p.WaitForWhole()
	lab.Until(p, "the report names the data that were set aside", func() bool {
		get, err := p.Client(second).Get(p.WaitContext(), reportsPrefix, clientv3.WithPrefix())
		return err == nil && slices.ContainsFunc(get.Kvs,
			func(kv *mvccpb.KeyValue) bool { return bytes.Contains(kv.Value, []byte(`"directory"`)) })
	})
	p.inspect(first, second)
	p.keep(lostWritesDir, first)

	dataDir := p.Site(first).DataDir
	p.keepNotes(dataDir, "open")
	p.run("lost-writes", "--acknowledge", "--data-dir", dataDir)
	p.keepNotes(dataDir, "acknowledged")
}

func (p *tour) keepNotes(dataDir, state string) {
	to := filepath.Join(p.stored, lostWritesDir, state)
	p.Must(os.RemoveAll(to))
	for name, text := range notesIn(p, dataDir) {
		p.seen.add("file", inFileName.ReplaceAllString(name, "N"))
		write(p, filepath.Join(to, name), []byte(text))
	}
}

func notesIn(t testing.TB, dir string) map[string]string {
	notes := map[string]string{}
	for _, name := range must(fs.Glob(os.DirFS(dir), notesPattern))(t) {
		notes[name] = string(must(os.ReadFile(filepath.Join(dir, name)))(t))
	}
	return notes
}

// An agent reports a stored note as the release did, until it is acknowledged. The acknowledgement
// leaves the files that the release has left, and those raise no report.
func TestStoredLostWrites(t *testing.T) {
	t.Parallel()
	checkout(t)
	for _, stored := range find(t, "testdata", "*", "stored", lostWritesDir) {
		data, nobody := t.TempDir(), "http://"+lab.FreeAddress(t)
		check(t, os.CopyFS(data, os.DirFS(filepath.Join(stored, "open"))))
		health := lab.FreeAddress(t)
		start(t, nil, lab.Twok(t), "agent", "--data-dir", data, "--arbiter", nobody+"/pair",
			"--client-url", nobody, "--peer-url", nobody, "--health-listen", health)
		awaitOK(t, "http://"+health+"/livez")
		awaitLoss(t, health, reportedLoss(t, stored))

		out := printed(t, lab.Twok(t), nil, "lost-writes", "--acknowledge", "--data-dir", data)
		intact(t, "the acknowledgement", []byte(`{"acknowledged": 1}`), out)
		awaitLoss(t, health, "")
		want := notesIn(t, filepath.Join(stored, "acknowledged"))
		if notes := notesIn(t, data); !maps.Equal(notes, want) {
			t.Errorf("the acknowledgement leaves %q, and has left %q", notes, want)
		}
	}
}

// reportedLoss is the member ID that a stored report names in lost_writes.
func reportedLoss(t *testing.T, stored string) string {
	var reports []storedKey
	check(t, json.Unmarshal(must(os.ReadFile(filepath.Join(stored, reportsFile)))(t), &reports))
	for _, key := range reports {
		var r lossReport
		check(t, json.Unmarshal([]byte(key.Value), &r))
		if r.LostWrites.Member != "" {
			return r.LostWrites.Member
		}
	}
	t.Fatalf("no report in %s has lost_writes", stored)
	return ""
}

func awaitLoss(t *testing.T, health, member string) {
	t.Helper()
	lab.Eventually(t, fmt.Sprintf("lost_writes names %q", member), func(context.Context) error {
		_, body := request(t, "GET", "http://"+health+"/health", "")
		var r lossReport
		if err := json.Unmarshal(body, &r); err != nil || r.LostWrites.Member != member {
			return fmt.Errorf("%v: %s", err, body)
		}
		return nil
	})
}
