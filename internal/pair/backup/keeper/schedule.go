package keeper

import (
	"time"

	"twok/internal/pair/backup"
	"twok/internal/pair/failover"
)

// Standing is what a keeper knows of its member. It has no Origin unless the member may write
// backups.
type Standing struct {
	backup.Origin
	Leader     uint64
	Alone      bool
	HasLearner bool
	SeesRecord bool // the last read of the record has succeeded
	// ForcedAt is the generation of the last forced claim. Older snapshots are of another history.
	ForcedAt uint64
	// LacksRecord says that the member accepts writes, and only the record keeps it from backups.
	LacksRecord bool
}

// StandingOf reads that from the core. A clone that was given another arbiter has the token of the
// pair, but not its record, and so has none.
func StandingOf(s *failover.State) Standing {
	isSurvivor := s.Phase == failover.Alone && s.Rec.Survivor.ID == s.Obs.Member
	isBound := s.Phase.InPair() && s.Obs.Token.RecordID == s.Rec.ID && s.Lacks != failover.Clone
	isKnown := s.RecStatus == failover.Readable || s.RecStatus == failover.Unavailable
	if !isSurvivor && !isBound || !isKnown || s.Rec.ID == "" || s.Rec.ClusterID != s.Obs.Cluster {
		return Standing{LacksRecord: s.Phase.HasLeader() && !s.IsSingle()}
	}
	var forcedAt uint64
	for _, h := range s.Rec.History {
		if h.Forced {
			forcedAt = min(h.First+1, h.Last) // the first generation is the order's
		}
	}
	return Standing{
		Origin: backup.Origin{Pair: backup.PairOf(s.Rec), Generation: s.Rec.Generation,
			Member: s.Obs.Member},
		Leader: s.Obs.Leader, Alone: isSurvivor, HasLearner: s.Obs.Voters.Learners > 0,
		SeesRecord: s.RecStatus == failover.Readable, ForcedAt: forcedAt,
	}
}

func (s Standing) serves() bool { return s.Pair != "" }

const (
	// aloneAfter is how long a takeover lasts before it gets a snapshot, with which the copy of the
	// log also serves if both machines are lost. Most reboots are over sooner.
	aloneAfter = 5 * time.Minute
	// aloneInterval bounds the segments that a forced claim has to read.
	aloneInterval = time.Hour
	// rejoinPatience is how long a rejoin may hold a snapshot back.
	rejoinPatience = 15 * time.Minute
	// basePatience is the same while the newest writes have no copy without that snapshot.
	basePatience = 20 * time.Second
)

// view is all that the schedule depends on.
type view struct {
	Standing
	now      time.Time
	interval time.Duration
	last     backup.Item // the pair's newest whole snapshot, or zero
	// Each of these is the last moment at which the member was otherwise.
	servesSince, aloneSince, learnerSince, lacksSince time.Time
	needsBase                                         bool // the copy of the log waits for a snapshot
}

// age is that of the last snapshot. One from the future shows a wrong clock, and counts as old.
func (v view) age() time.Duration {
	if v.last.Time.IsZero() {
		return v.interval + v.now.Sub(v.servesSince)
	}
	return v.now.Sub(v.last.Time).Abs()
}

// isDue says whether this member should save a snapshot now. The follower does so when the leader
// is half an interval late, because the leader may lack the setting or the way to the store.
func (v view) isDue() bool {
	patience := rejoinPatience
	if v.needsBase {
		patience = basePatience
	}
	switch {
	case !v.serves(), v.HasLearner && v.now.Sub(v.learnerSince) < patience:
		return false
	case v.Alone:
		isOfEarlierClaim := v.last.Generation < v.Generation && v.now.Sub(v.aloneSince) >= aloneAfter
		return v.needsBase || isOfEarlierClaim || v.age() >= min(v.interval, aloneInterval)
	case v.Leader == v.Member:
		return v.age() >= v.interval || v.last.Generation < v.ForcedAt
	}
	return v.age() >= v.interval*3/2
}

func (v view) isOverdue() bool { return v.age() >= max(2*v.interval, v.interval+time.Minute) }
