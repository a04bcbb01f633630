package agent

import (
	"testing"

	"twok/internal/failover"
)

// An agent that observes keeps no etcd down, so it takes a new mode although its role is fenced.
func TestObserverYieldsWhileFenced(t *testing.T) {
	fenced := failover.State{Phase: failover.Fenced}
	if !Observe.idle(fenced) || Enforce.idle(fenced) {
		t.Errorf("yields: in observe %t, in enforce %t", Observe.idle(fenced), Enforce.idle(fenced))
	}
}
