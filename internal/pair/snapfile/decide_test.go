package snapfile

import (
	"testing"
	"time"
)

func voters(ids ...uint64) Configuration { return Configuration{Voters: ids} }

func TestStale(t *testing.T) {
	withLearner := Configuration{Voters: []uint64{1}, Learners: []uint64{2}}
	for name, c := range map[string]struct {
		raft, list Configuration
		removed    []uint64
		want       bool
	}{
		"equal":                             {voters(1, 2), voters(1, 2), []uint64{3}, false},
		"equal, with a learner":             {withLearner, withLearner, nil, false},
		"a voter was added":                 {voters(1), voters(1, 2), nil, true},
		"a learner was added":               {voters(1), withLearner, nil, true},
		"a learner was promoted":            {withLearner, voters(1, 2), nil, true},
		"the other member was removed":      {voters(1, 2), voters(1), []uint64{2}, true},
		"both members have rejoined":        {voters(1, 2), voters(3, 4), []uint64{1, 2}, true},
		"only Raft has a learner":           {withLearner, voters(1, 3), nil, true},
		"the list has lost a voter":         {voters(1, 2), voters(1), nil, false},
		"the list has missed a promotion":   {voters(1, 2), withLearner, nil, false},
		"the list has a member of its own":  {voters(1, 2), voters(1, 2, 3), nil, false},
		"the list is empty, as may be read": {voters(1), voters(), []uint64{1}, false},
	} {
		if got := (Snapshot{Raft: c.raft, List: c.list, Removed: c.removed}).Stale(); got != c.want {
			t.Errorf("%s: stale is %t", name, got)
		}
	}
}

func TestInUse(t *testing.T) {
	started := time.Unix(1000, 0)
	before := started.Add(-time.Second)
	after := started.Add(time.Second)
	stale := func(index uint64, written time.Time) Snapshot {
		return Snapshot{Index: index, Written: written, Raft: voters(1), List: voters(1, 2)}
	}
	right := func(index uint64, written time.Time) Snapshot {
		return Snapshot{Index: index, Written: written, Raft: voters(1, 2), List: voters(1, 2)}
	}
	addedAt50 := map[uint64]uint64{2: 50}
	for name, c := range map[string]struct {
		snapshots []Snapshot
		want      bool
	}{
		"no snapshot":                          {nil, false},
		"written in this replay":               {[]Snapshot{right(5, before), stale(10, after)}, false},
		"written in an earlier replay":         {[]Snapshot{right(5, before), stale(10, before)}, true},
		"written in both replays":              {[]Snapshot{stale(10, before), stale(20, after)}, true},
		"inherited, or sent by the leader":     {[]Snapshot{stale(60, after)}, true},
		"a right one was loaded":               {[]Snapshot{stale(10, before), right(60, before)}, false},
		"a later change has made it right":     {[]Snapshot{stale(10, before), right(60, after)}, false},
		"an old one lies before the one taken": {[]Snapshot{stale(5, before), right(8, before), stale(10, after)}, false},
	} {
		if got := Loaded(c.snapshots, started) || Inherited(c.snapshots, addedAt50); got != c.want {
			t.Errorf("%s: in use is %t", name, got)
		}
	}
}
