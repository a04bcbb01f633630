package agent

import "testing"

func TestQueueIsDroppedOnceAfterALateAppend(t *testing.T) {
	var r arrivals
	for i, look := range []struct {
		applied       uint64
		running, drop bool
	}{
		{10, false, false},
		{10, false, false}, // etcd builds its index
		{12, true, false},
		{12, true, false}, // the first append is on its way
		{0, true, false},  // the database cannot be read
		{600, true, true},
		{610, true, false},
	} {
		if got := r.endDelay(look.applied, look.running); got != look.drop {
			t.Errorf("look %d: drop %t", i, got)
		}
	}
}
