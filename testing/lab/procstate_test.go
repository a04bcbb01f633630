package lab

import (
	"syscall"
	"testing"
)

// ProcStates distinguishes running, frozen and down.
func TestProcStates(t *testing.T) {
	c := StartPair(t, "3.7", WithoutAgents)
	s := c.Site("a")
	expect := func(want ProcState) {
		t.Helper()
		etcd, agent, err := ProcStates(s)
		if err != nil || etcd != want || agent != Down {
			t.Errorf("etcd %s, agent %s, %v; etcd is %s", etcd, agent, err, want)
		}
	}
	expect(Running)
	if err := s.SignalEtcd(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	Until(t, "the signal has stopped etcd", func() bool {
		etcd, _, err := ProcStates(s)
		return err != nil || etcd != Running
	})
	expect(Frozen)
	if err := s.SignalEtcd(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	expect(Down)
}
