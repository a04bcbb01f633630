package agent

import (
	"testing"
	"time"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
)

func TestPlannedStop(t *testing.T) {
	first := etcdprocess.Process{Running: true}
	next := first
	next.PID++
	exited := first
	exited.Running = false
	for name, c := range map[string]struct {
		announced, now etcdprocess.Process
		after          time.Duration
		want           bool
	}{
		"during the hand-over":       {first, first, time.Second, true},
		"etcd has just exited":       {first, exited, time.Second, true},
		"etcd was started again":     {first, next, time.Second, false},
		"nobody stopped etcd":        {first, first, stopWindow, false},
		"ExecStop after etcd's exit": {exited, exited, 0, false},
	} {
		var p plannedStop
		began := time.Now()
		p.announce(c.announced, began)
		if got := p.observe(failover.EtcdNoLeader, c.now, began.Add(c.after)); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestPlannedStopCountsOnceInAnOutage(t *testing.T) {
	etcd := etcdprocess.Process{Running: true}
	for between, want := range map[failover.EtcdState]bool{
		failover.EtcdNoLeader:  false,
		failover.EtcdHasLeader: true,
	} {
		var p plannedStop
		began := time.Now()
		p.announce(etcd, began)
		p.observe(between, etcd, began.Add(time.Second))
		p.announce(etcd, began.Add(2*time.Second))
		if got := p.observe(failover.EtcdNoLeader, etcd, began.Add(stopWindow)); got != want {
			t.Errorf("%v between two announcements: %v, want %v", between, got, want)
		}
	}
}
