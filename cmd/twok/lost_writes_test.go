package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/lostwrites"
	"twok/internal/ui"
	"twok/testing/lab"
	"twok/walsurgery"
)

// lostPair is a pair whose member a was overridden by b: a's directory, set aside, and b running.
func lostPair(t *testing.T) (aside string, fork walsurgery.Position, p *lab.Pair) {
	t.Helper()
	p = lab.StartPair(t, "3.7", lab.WithoutAgents)
	_, err := p.Client("a").Put(p.WaitContext(), "k", "shared")
	p.Must(err)
	ids := map[string]uint64{"a": p.ID("a"), "b": p.ID("b")}
	for _, site := range lab.Sites {
		p.Must(p.Site(site).Kill())
	}
	operate := func(site string, term uint64) walsurgery.Position {
		l, err := walsurgery.Open(nil, filepath.Join(p.Site(site).DataDir, "member", "wal"))
		p.Must(err)
		plan, err := l.Plan([]uint64{ids[lab.Other(site)]}, walsurgery.MinTerm(term))
		p.Must(err)
		p.Must(errors.Join(l.Apply(plan), l.Close()))
		return plan.Fork
	}
	operate("a", 0)
	fork = operate("b", 2<<32)
	p.Must(p.Site("a").Start())
	p.Must(p.Site("a").WaitServing(p.WaitContext()))
	a := p.Client("a")
	for _, op := range []clientv3.Op{clientv3.OpPut("k", "lost"), clientv3.OpPut("\x00bin\n", "\xff"), clientv3.OpPut("gone", "x"), clientv3.OpDelete("gone"), clientv3.OpPut("conflict", "a")} {
		_, err := a.Do(p.WaitContext(), op)
		p.Must(err)
	}
	p.Must(p.Site("a").Kill())
	aside = filepath.Join(p.Site("a").DataDir, "member.set-aside-overridden-20260101T000000Z")
	p.Must(os.Rename(filepath.Join(p.Site("a").DataDir, "member"), aside))
	p.Must(p.Site("b").Start())
	p.Must(p.Site("b").WaitServing(p.WaitContext()))
	_, err = p.Client("b").Put(p.WaitContext(), "conflict", "b")
	p.Must(err)
	return aside, fork, p
}

// A member without a quorum may still name a leader, or hide its status. The next one is asked.
func TestLostWritesPassesAMemberWithoutQuorum(t *testing.T) {
	t.Parallel()
	aside, _, p := lostPair(t)
	broken := lab.StartPair(t, "3.7", lab.WithoutAgents)
	broken.Must(broken.Site("b").Kill())
	out, errs, code := twok(t, "lost-writes", "--data-dir", aside, "--against", p.Site("b").DataDir,
		"--endpoints", broken.Site("a").ClientURL+","+p.Site("b").ClientURL)
	if code != 0 || !strings.Contains(out, "2 lost, 1 the same, 1 superseded") {
		t.Errorf("exit %d:\n%s%s", code, out, errs)
	}
}

// The table, the one JSON object as documented, the script, and the exit codes with their remedies.
func TestLostWrites(t *testing.T) {
	t.Parallel()
	aside, fork, c := lostPair(t)
	at := fmt.Sprintf("%d/%d", fork.Index, fork.Term)
	endpoint := c.Site("b").ClientURL
	against := c.Site("b").DataDir

	out, errs, code := twok(t, "lost-writes", "--data-dir", aside, "--against", against,
		"--endpoints", endpoint, "--show-values")
	for _, want := range []string{"5 changes of 4 keys", "2 lost, 1 the same, 1 superseded", `"k"`, `"shared"`, `"lost"`, `"\x00bin\n"`, "(deleted)", "superseded", "remove-node"} {
		if code != 0 || errs != "" || !strings.Contains(out, want) {
			t.Fatalf("exit %d, %q is missing:\n%s%s", code, want, out, errs)
		}
	}

	out, errs, code = twok(t, "lost-writes", "--data-dir", aside, "--against", against,
		"--endpoints", endpoint, "--json", "--show-values")
	var r lostwrites.Report
	dec := json.NewDecoder(strings.NewReader(out))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&r); err != nil || dec.More() || code != 0 || errs != "" {
		t.Fatalf("exit %d, %v\n%s%s", code, err, out, errs)
	}
	status := map[string]string{}
	for _, k := range r.Keys {
		status[string(k.Key)] = k.Status
	}
	if r.Version != 1 || len(r.Changes) != 5 || len(status) != 4 || status["k"] != "lost" || status["\x00bin\n"] != "lost" || status["gone"] != "same" || status["conflict"] != "superseded" ||
		!r.Compared || !r.Alone || r.Fork.Other.Term != fork.Term || !r.Fork.Exact ||
		r.Fork.LowRevision != r.Fork.HighRevision {
		t.Fatalf("%s", out)
	}
	if c := r.Changes[0]; string(c.Key) != "k" || string(c.New.Value) != "lost" || c.Old.Is == nil || string(c.Old.Is.Value) != "shared" || c.Op != "put" || c.Index == 0 {
		t.Fatalf("%+v\n%s", c, out)
	}
	// Every field is documented.
	doc, err := os.ReadFile("../../docs/formats.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range fieldNames(t, out) {
		if !bytes.Contains(doc, []byte("`"+name+"`")) {
			t.Errorf("docs/formats.md does not have `%s`", name)
		}
	}

	out, _, code = twok(t, "lost-writes", "--data-dir", aside, "--fork", at, "--endpoints", endpoint, "--script")
	for _, want := range []string{"#!/bin/sh\n", `write 1 'mod("k") = "`, `'put -- "\x00bin\x0a" "\xff"'`, "CONFLICT", "\n#write 1 'mod(\"conflict\")"} {
		if code != 0 || !strings.Contains(out, want) {
			t.Fatalf("exit %d, %q is missing:\n%s", code, want, out)
		}
	}

	// A fork beyond the log's end shows nothing: every write is listed, and each may be shared.
	out, _, code = twok(t, "lost-writes", "--data-dir", aside, "--fork", "1000/7", "--json")
	if err := json.Unmarshal([]byte(out), &r); err != nil || code != 0 || len(r.Changes) != 6 ||
		r.Compared || r.Fork.Exact || r.Fork.LowIndex != 1 || r.Fork.Index != r.Last.Index+1 ||
		!r.Changes[5].MayPredateFork {
		t.Fatalf("exit %d, %v\n%s", code, err, out)
	}
	// The record says the same, and while it does not know the fork yet it says that.
	md, err := walsurgery.ReadMetadata(filepath.Join(aside, "wal"))
	if err != nil {
		t.Fatal(err)
	}
	rec := aRecord()
	rec.ClusterID, rec.History[0] = md.ClusterID, arbiter.HistoryEntry{First: 3, Last: 3, Survivor: rec.Survivor.ID, Fork: arbiter.Position(fork), Forced: true}
	rec.History[1] = arbiter.HistoryEntry{}
	rec.Fork = arbiter.Position(fork)
	serve := func(rec arbiter.Record) string {
		b, err := arbiter.Encode(rec)
		if err != nil {
			t.Fatal(err)
		}
		hs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("ETag", `"t1"`)
			w.Write(b)
		}))
		t.Cleanup(hs.Close)
		return hs.URL + "/pair"
	}
	known := serve(rec)
	rec = failover.Force(rec, rec.Survivor, "test", "", failover.Stamp{Nonce: "n"})
	unknown := serve(rec)
	out, errs, code = twok(t, "lost-writes", "--data-dir", aside, "--arbiter", known)
	if code != 0 || !strings.Contains(out, "the record's history, generation 3") ||
		!strings.Contains(out, "6 changes of 4 keys") ||
		strings.Count(out, "perhaps before the fork") == 0 || strings.Contains(out, "uncertain") {
		t.Fatalf("exit %d\n%s%s", code, out, errs)
	}
	empty := t.TempDir()
	untrusted := httptest.NewUnstartedServer(nil)
	untrusted.EnableHTTP2 = true
	untrusted.StartTLS()
	defer untrusted.Close()
	for _, x := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"--data-dir", aside}, ui.ExitUsage, "needs --arbiter"},
		{[]string{"--fork", at}, ui.ExitUsage, "needs --data-dir"},
		{[]string{"--data-dir", aside, "--fork", "7"}, ui.ExitUsage, "INDEX/TERM"},
		{[]string{"--data-dir", aside, "--fork", at, "--against", empty}, ui.ExitUsage, "mutually exclusive"},
		{[]string{"--data-dir", aside, "--fork", at, "--json", "--script"}, ui.ExitUsage, "mutually exclusive"},
		{[]string{"--data-dir", aside, "--fork", at, "--overwrite-conflicts"}, ui.ExitUsage, "--script"},
		{[]string{"--data-dir", aside, "--fork", at, "--endpoints", endpoint, "--user", "u"}, ui.ExitUsage, "--password-file"},
		{[]string{"--data-dir", empty, "--fork", at}, exitNoWAL, "hint: pass the member.set-aside"},
		{[]string{"--data-dir", c.Site("b").DataDir, "--fork", at}, exitDirInUse, "etcd runs"},
		{[]string{"--data-dir", aside, "--against", empty}, exitNoWAL, "hint:"},
		{[]string{"--data-dir", aside, "--fork", at, "--endpoints", "http://127.0.0.1:1", "--timeout", "1s"}, exitNotCompared, "hint: check --endpoints"},
		{[]string{"--data-dir", aside, "--fork", at, "--endpoints", untrusted.URL}, exitNotCompared, "x509: certificate"},
		{[]string{"--data-dir", aside, "--arbiter", unknown}, exitForkUnknown, "hint: try another source"},
		{[]string{"--data-dir", aside, "--arbiter", "http://127.0.0.1:1/pair"}, exitUnavailable, "hint:"},
		{[]string{"--data-dir", aside, "--arbiter", "nonsense"}, ui.ExitUsage, "--arbiter"},
	} {
		out, errs, code := twok(t, append([]string{"lost-writes"}, x.args...)...)
		if code != x.code || !strings.Contains(errs, x.says) || out != "" {
			t.Errorf("%v: exit %d, want %d; %q, stdout %q", x.args, code, x.code, errs, out)
		}
	}
	help, _, _ := twok(t, "lost-writes", "--help")
	for _, want := range []string{"30     no member", "31     damaged", "32     the fork", "34     the endpoints"} {
		if !strings.Contains(help, want) {
			t.Errorf("--help does not say %q", want)
		}
	}
}

// fieldNames are all names in an object, and below.
func fieldNames(t *testing.T, text string) []string {
	t.Helper()
	var x any
	if err := json.Unmarshal([]byte(text), &x); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	var names []string
	var walk func(any)
	walk = func(x any) {
		switch x := x.(type) {
		case []any:
			for _, y := range x {
				walk(y)
			}
		case map[string]any:
			for name, y := range x {
				if !seen[name] {
					seen[name] = true
					names = append(names, name)
				}
				walk(y)
			}
		}
	}
	walk(x)
	return names
}
