package e2e

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/internal/daemon/check"
	"twok/testing/lab"
)

// An etcd of a release line that twok does not know is never stopped, and its WAL is never changed.
// The program is the pinned 3.5 with another version written into it.
func TestUnknownVersion(t *testing.T) {
	long(t)
	known, err := lab.Etcd(t.Context(), "3.5", os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(known.Etcd)
	if err != nil {
		t.Fatal(err)
	}
	other := lab.Binaries{Etcd: filepath.Join(t.TempDir(), "etcd"), Version: strings.Replace(known.Version, "3.5", "3.4", 1)}
	if err := os.WriteFile(other.Etcd, bytes.ReplaceAll(program, []byte(known.Version), []byte(other.Version)), 0o700); err != nil {
		t.Fatal(err)
	}
	p := prepare(t, "", func(c *lab.Config) { c.Etcd = other })
	p.Must(p.Start(p.WaitContext()))
	barred := func(what string, ok func(lab.Health) bool) {
		t.Helper()
		for _, site := range lab.Sites {
			p.health(site, what, func(h lab.Health) bool {
				return ok(h) && !h.Armed && h.Reason == "preflight" && strings.HasPrefix(h.Remedy, "etcd-version")
			})
		}
	}
	barred("barred, with a leader", func(h lab.Health) bool { return h.Whole })
	p.Write()
	p.CutLink()
	barred("barred, without one", func(h lab.Health) bool { return h.Role == "leaderless" })
	p.untouched("cut apart")
	p.HealLink()
	p.WaitForWrite("the pair goes on")
}

// etcd's own unit waits 90 s for etcd to be ready. The check sees that, and the shipped drop-in
// lifts it.
func TestUnitWithStartLimit(t *testing.T) {
	long(t)
	systemd := lab.StartSystemd(t)
	p := prepare(t, "3.7", external)
	p.Must(p.StartArbiter(p.WaitContext()))
	dropIn, err := os.ReadFile("../../deploy/systemd/etcd.service.d/twok.conf")
	p.Must(err)
	systemd.Service("etcd-a", p.Site("a").EtcdLog, p.Site("a").EtcdArgs(), "Restart=always")
	systemd.Service("etcd-b", p.Site("b").EtcdLog, p.Site("b").EtcdArgs(), "Type=notify", "Restart=always")
	systemd.Service("agent-b", p.Site("b").AgentLog, p.Site("b").AgentArgs())
	says := func(state check.State) {
		t.Helper()
		p.shows("b", http.StatusOK, func(st checkStatus) bool {
			return slices.ContainsFunc(st.Checks, func(r check.Result) bool {
				return r.Name == "start-limit" && r.State == state
			})
		})
	}
	systemd.Service("agent-a", p.Site("a").AgentLog, p.Site("a").AgentArgs())
	says(check.Warning)
	systemd.Service("etcd-b", p.Site("b").EtcdLog, p.Site("b").EtcdArgs(), "Type=notify", string(dropIn))
	systemd.Ctl("restart", "agent-b")
	says(check.OK)
}
