package news

import (
	"cmp"
	"fmt"
	"time"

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
	WasPair  bool // see [WasPair]
	InDrain  bool // see [InDrain]

	// Takeover is one by which this member has led alone since the last view, or zero.
	Takeover    Takeover
	Credentials []Credential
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
		return v.name() + " is still alone, with the only copy of the newest writes"
	case v.phase() == failover.Leaderless:
		return fmt.Sprintf("%s has no leader and accepts no writes (%s)", v.name(), v.Own.Reason)
	}
	return gap.What
}

func (v View) name() string { return cmp.Or(v.Name, "this member") }

func (v View) phase() failover.Phase { return failover.PhaseNamed(v.Own.Role) }

func (v View) leads() bool { return v.phase() == failover.Leading || v.phase() == failover.Alone }

// seesWrites says whether some member accepts writes, as far as this one can tell.
func (v View) seesWrites() bool {
	isAway := v.Own.Why() == failover.Drained || v.Own.Why() == failover.HandedOver
	return v.phase().HasLeader() || v.phase().Rejoins() || isAway
}
