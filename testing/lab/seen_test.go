package lab

import (
	"syscall"
	"testing"
)

// TestSeen: what runs, is frozen, and is down.
func TestSeen(t *testing.T) {
	c := StartPair(t, "3.7", WithoutAgents)
	s := c.Site("a")
	look := func(want ProcState) {
		t.Helper()
		etcd, agent, err := Seen(s)
		if err != nil || etcd != want || agent != Down {
			t.Errorf("etcd %s, agent %s, %v; etcd is %s", etcd, agent, err, want)
		}
	}
	look(Running)
	if err := s.SignalEtcd(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	Until(t, "the signal has stopped etcd", func() bool {
		etcd, _, err := Seen(s)
		return err != nil || etcd != Running
	})
	look(Frozen)
	if err := s.SignalEtcd(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	look(Down)
}
