package e2e

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"twok/internal/daemon/check"
	"twok/testing/lab"
)

// TestNobodyStartsEtcdAgain: the agent stops etcd to take over, and nobody starts it again. The
// agent says so, and how long ago that was. Once a person starts etcd, it leads alone.
func TestNobodyStartsEtcdAgain(t *testing.T) {
	long(t)
	p := start(t, "3.7", external)
	p.Site("a").PauseRestarter()
	p.Must(p.Site("b").Kill())
	h := p.health("a", "nobody starts its etcd", func(h lab.Health) bool { return h.Reason == "etcd-not-started" })
	if h.Armed || !strings.Contains(h.WaitingFor, "twok stopped it 1") || !strings.Contains(h.Remedy, "start etcd") {
		t.Errorf("%+v", h)
	}
	p.Must(p.Site("a").StartEtcd())
	p.WaitForWrite("a write by the survivor")
	p.reason("a", "alone")
	p.Must(p.Site("b").Start())
	p.wholeAndAudited()
}

// TestUnitWithoutRestart: etcd is a unit of systemd that is not started again when it ends. The
// check says that this is not enough. An agent of root is armed all the same: if the other site is
// lost, it stops etcd to take over, and lets systemd start it.
func TestUnitWithoutRestart(t *testing.T) {
	long(t)
	systemd := lab.StartSystemd(t)
	p := prepare(t, "3.7", external)
	p.Must(p.StartArbiter(p.WaitContext()))
	for name, restart := range map[string]string{"a": "Restart=no", "b": "Restart=always"} {
		s := p.Site(name)
		systemd.Service("etcd-"+name, s.EtcdLog, s.EtcdArgs(), restart)
		systemd.Service("agent-"+name, s.AgentLog, s.AgentArgs())
	}
	whole := func() {
		t.Helper()
		p.health("b", "armed", func(h lab.Health) bool { return h.Armed })
		p.shows("a", http.StatusOK, func(st checkStatus) bool {
			return st.Armed && slices.ContainsFunc(st.Checks, func(r check.Result) bool {
				return r.State == check.Refused && strings.Contains(r.Remedy, "set Restart=always for etcd-a.service")
			})
		})
	}
	whole()
	p.Write()
	systemd.Ctl("stop", "agent-b", "etcd-b")
	p.WaitForWrite("a write by the survivor")
	systemd.Ctl("start", "etcd-b", "agent-b")
	whole()
	p.Log(p.Audit())
}
