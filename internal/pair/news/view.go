package news

import (
	"cmp"
	"fmt"
	"time"

	"twok/internal/certfile"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/protection"
)

// View is what an agent knows at one moment.
type View struct {
	Now   time.Time
	After time.Duration // --notify-after

	Name, OtherName string
	Own             agentreport.Report
	// Other is nil if the other agent has no report, or if this member has no leader and so cannot
	// tell whether that report has expired.
	Other    *agentreport.Report
	HandOver bool // the record's drain is a hand-over
	IsBack   bool // this member has handed over, and was started again
	WasPair  bool // see [WasPair]
	Writer   Writer

	// Takeover is one by which this member has led alone since the last view, or zero.
	Takeover    Takeover
	Credentials []certfile.Lifetime
}

// Protected says whether either member could take over (invariant 1).
func (v View) Protected() bool { return v.problem() == "" }

// problem completes "not protected, because". It is empty for a protected pair.
func (v View) problem() string {
	gap := protection.Gap(protection.Member{Name: v.name(), Report: &v.Own},
		protection.Member{Name: cmp.Or(v.OtherName, "the other member"), Report: v.Other})
	switch {
	case gap.Cause != protection.NotArmed:
	case v.phase() == failover.Alone && v.Own.Why() == failover.OnlyCopy:
		if b := v.Own.Backup; b != nil && b.CopiesLog {
			return v.name() + " is still alone, and its newest writes are also in the backups"
		}
		return v.name() + " is still alone, with the only copy of the newest writes"
	case v.phase() == failover.Leaderless:
		return fmt.Sprintf("%s has no leader and accepts no writes (%s)", v.name(), v.Own.Reason)
	}
	return gap.What
}

func (v View) name() string { return cmp.Or(v.Name, "this member") }

func (v View) phase() failover.Phase { return failover.PhaseNamed(v.Own.Role) }

func (v View) leads() bool { return v.phase() == failover.Leading || v.phase() == failover.Alone }

// Writer is what an agent knows of a member that accepts writes.
type Writer struct {
	IsSeen bool // this member has a leader, or the survivor responds
	// ConfirmedAt is the other member's last confirmation, by its clock. So only a change counts.
	ConfirmedAt int64
}

// WriterOf reads that from the core.
func WriterOf(s *failover.State) (w Writer) {
	isOut := s.Phase == failover.Lost || s.Phase == failover.Fenced || s.Phase.Rejoins()
	w.IsSeen = s.Phase.HasLeader() || isOut && s.List.OK || s.Phase.Rejoins() && s.Obs.Leader != 0
	if s.Rec.Survivor.ID != s.Obs.Member && s.Rec.WholeGeneration == 0 {
		w.ConfirmedAt = s.Rec.ConfirmedAt
	}
	return w
}

func (v View) seesWrites() bool { return v.Writer.IsSeen && v.Own.Why() != failover.EtcdAlarm }

// isPaused asks both agents, because they read the record at different times.
func (v View) isPaused() bool { return v.Own.Paused || v.Other != nil && v.Other.Paused }

// isPlanned says whether a person is at work on the pair. A hand-over is over when the member that
// has left is started again: its agent then has another reason, and soon ends the record's drain.
func (v View) isPlanned() bool {
	isAway := v.Own.Why() == failover.Drained || v.Own.Why() == failover.HandedOver && !v.IsBack
	return v.isPaused() && v.seesWrites() || v.Own.Drain && (v.phase().HasLeader() || isAway)
}
