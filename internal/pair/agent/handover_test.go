package agent

import (
	"testing"
	"time"

	etcdprocess "twok/internal/etcd/process"
)

func TestPlannedStop(t *testing.T) {
	first := etcdprocess.Process{Running: true}
	next := first
	next.PID++
	var none etcdprocess.Process
	for name, c := range map[string]struct {
		atRequest, now etcdprocess.Process
		afterWait      time.Duration
		want           bool
	}{
		"during the hand-over":       {first, first, -time.Second, true},
		"while etcd shuts down":      {first, first, time.Second, true},
		"etcd has just exited":       {first, none, time.Second, true},
		"etcd was started again":     {first, next, time.Second, false},
		"nobody stopped etcd":        {first, first, stopWindow, false},
		"ExecStop after etcd's exit": {none, none, 0, false},
	} {
		var h handOverState
		waitEnd := time.Now()
		h.announceStop(c.atRequest, waitEnd)
		if got := h.plannedStop(c.now, waitEnd.Add(c.afterWait)); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
