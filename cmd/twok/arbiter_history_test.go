package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/maintain"
	"twok/internal/status"
)

func TestHistory(t *testing.T) {
	var rec arbiter.Record
	hs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		b, err := arbiter.Encode(rec)
		if err != nil {
			t.Error(err)
		}
		w.Header().Set("ETag", `"t1"`)
		_, _ = w.Write(b)
	}))
	t.Cleanup(hs.Close)
	rec = aRecord()
	rec.History[2] = arbiter.HistoryEntry{First: 4, Last: 4, Survivor: 7, Forced: true, By: "eve@host\x1b"}
	rec.Generation, rec.Survivor.ID = 4, 7
	out, errs, code := twok(t, "arbiter", "history", "--arbiter", hs.URL+"/pair")
	if lines := strings.Split(strings.TrimSpace(out), "\n"); code != 0 || len(lines) != 4 || !strings.HasPrefix(lines[1], "1-2 ") || !strings.Contains(lines[2], "8e9e05c52164694d") || !strings.Contains(lines[2], "yes") || !strings.Contains(lines[3], `"eve@host\x1b"`) {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	out, errs, code = twok(t, "arbiter", "history", "--json", "--arbiter", hs.URL+"/pair")
	var es []struct {
		First, Last uint64
		Survivor    string
		Fork        arbiter.Position
		Forced      bool
		By          string
	}
	if err := json.Unmarshal([]byte(out), &es); err != nil || code != 0 || len(es) != 3 || es[0].Last != 2 || es[0].Survivor != "fd422379fda50e48" || es[0].Fork.Index != 9 || !es[1].Forced || es[1].By != "" || es[2].By != "eve@host\x1b" {
		t.Errorf("exit %d, %v\n%s%s", code, err, out, errs)
	}
	rec = arbiter.Record{ID: "r", Nonce: "n", ClusterID: 7, Generation: 1, CreatedAt: 1, WrittenAt: 1}
	if out, _, code = twok(t, "arbiter", "history", "--arbiter", hs.URL+"/pair"); code != 0 || !strings.Contains(out, "no claim yet") {
		t.Errorf("exit %d\n%s", code, out)
	}
	if out, _, code = twok(t, "arbiter", "history", "--json", "--arbiter", hs.URL+"/pair"); code != 0 || strings.TrimSpace(out) != "[]" {
		t.Errorf("exit %d\n%s", code, out)
	}
	if _, _, code = twok(t, "arbiter", "history", "--arbiter", "http://127.0.0.1:1/pair"); code != exitUnavailable {
		t.Errorf("exit %d", code)
	}
}

// Each flag of the record, also one that is added later, is stored and shown. If it forbids claims,
// show, status and drain say so.
func TestEachFlagIsShown(t *testing.T) {
	for name := range new(arbiter.Record).Flags() {
		r := claimable(time.Second, time.Now())
		*r.Flags()[name] = true
		url, _ := claimStore(t, r)
		out, _, _ := twok(t, "arbiter", "show", "--arbiter", url)
		if !regexp.MustCompile(`(?m)^flags +` + name + `$`).MatchString(out) {
			t.Errorf("%s is not shown:\n%s", name, out)
		}
		why := failover.Suspended(r)
		if why == failover.None {
			continue
		}
		pair := status.Pair{Arbiter: status.Arbiter{Record: &r}}
		pair.Evaluate(time.Now())
		for _, said := range []string{out, pair.Outlook, maintain.CheckDrain(r, nil, 1).Error()} {
			if !strings.Contains(said, "pair is "+why.String()) {
				t.Errorf("%s: %s", name, said)
			}
		}
	}
}
