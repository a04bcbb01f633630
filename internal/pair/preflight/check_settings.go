package preflight

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"twok/internal/daemon/check"
	"twok/internal/pair/probe"
	"twok/internal/roundtrip"
)

// checkSettings bars nobody, because the checks of etcd's ports show what a missing setting
// prevents.
func checkSettings(f *Facts) check.Result {
	s := f.Settings
	var seen, remedies []string
	for _, p := range slices.Concat(s.Inherited.Problems, s.Warnings) {
		seen = append(seen, p.What)
		remedies = append(remedies, p.Remedy)
	}
	switch {
	case len(s.Inherited.Problems) > 0:
		return refuseWithoutBarring(strings.Join(remedies, "; "), "%s", strings.Join(seen, "; "))
	case len(s.Warnings) > 0:
		return warn(strings.Join(remedies, "; "), "%s", strings.Join(seen, "; "))
	case len(s.Inherited.Taken) == 0:
		return ok("nothing had to be taken from etcd")
	}
	for _, t := range s.Inherited.Taken {
		seen = append(seen, t.String())
	}
	return ok("taken from etcd: %s", strings.Join(seen, "; "))
}

// SettingsResult is the result of the check "settings" alone, which needs no etcd.
func SettingsResult(s AgentSettings) check.Result {
	r := checkSettings(&Facts{Settings: s})
	r.Name = "settings"
	return r
}

func checkTiming(f *Facts) check.Result {
	s := f.Settings
	p := f.Process
	trips := roundTripsOf(f)
	switch {
	case s.ClaimAfter <= 0:
		return unchecked("", "not checked: claim-after is not known")
	case p.FlagsErr == nil && max(s.ClaimAfter, s.Election) < p.Flags.Election:
		return refuse("omit --election-timeout and restart the agent, or raise --claim-after",
			"the agent assumes %v, but etcd's election timeout is %v: with claim-after %v, a lease could "+
				"expire early after a takeover", s.Election, p.Flags.Election, s.ClaimAfter)
	case p.FlagsErr == nil && s.Election < p.Flags.Election:
		return warn("set --election-timeout to etcd's value, or omit it in supervise mode",
			"the agent assumes an election timeout of %v, but etcd has %v", s.Election, p.Flags.Election)
	case s.ClaimAfter < trips.forMember():
		return warn(trips.remedy(), "claim-after %v%s: a few lost packets could cause a failover",
			s.ClaimAfter, trips)
	case s.ClaimAfter < trips.forArbiter():
		return warn(trips.remedy()+", or use a nearer store",
			"claim-after %v%s: a short partition would stop etcd for longer than it lasts",
			s.ClaimAfter, trips)
	case f.Arbiter.Report.Throttled > 0 && f.Arbiter.Report.WriteInterval == 0: // else it is paced
		return warn("use a store with a higher limit", "the store limits the rate of requests, and "+
			"throttled %d of the probe's requests: a failover may wait for it", f.Arbiter.Report.Throttled)
	}
	text := fmt.Sprintf("claim-after %v", s.ClaimAfter)
	if p.FlagsErr == nil {
		text += fmt.Sprintf(", election timeout %v", p.Flags.Election)
	}
	return ok("%s%s", text, trips)
}

// roundTrips are a minimum and a median, so that a lost packet changes neither. Zero is not known.
type roundTrips struct {
	member  time.Duration
	arbiter time.Duration // of a whole call, with its connection
}

func roundTripsOf(f *Facts) (r roundTrips) {
	for _, o := range f.Other {
		r.member = max(r.member, o.RoundTrip)
	}
	if a := f.Arbiter; a.Probed && a.ProbeErr == nil {
		r.arbiter = a.Report.Call()
	}
	return r
}

func (r roundTrips) forMember() time.Duration  { return roundtrip.Allowance(r.member) }
func (r roundTrips) forArbiter() time.Duration { return probe.LeastClaimAfter(r.arbiter) }

func (r roundTrips) least() time.Duration { return max(r.forMember(), r.forArbiter()) }

func (r roundTrips) remedy() string {
	return fmt.Sprintf("raise --claim-after to %v on both members", AmpleClaimAfter(r.least()))
}

// LeastClaimAfter is the one below which the check "timing" warns of the measured links.
func LeastClaimAfter(f *Facts) time.Duration { return roundTripsOf(f).least() }

// AmpleClaimAfter adds a tenth to the least one and rounds it up, so that the next measurement does
// not ask for more again.
func AmpleClaimAfter(least time.Duration) time.Duration {
	return (least * 11 / 10).Truncate(time.Second) + time.Second
}

// String continues a list.
func (r roundTrips) String() (text string) {
	if r.member > 0 {
		text += fmt.Sprintf(", round trip to the other member %v", rounded(r.member))
	}
	if r.arbiter > 0 {
		text += fmt.Sprintf(", call to the arbiter %v", rounded(r.arbiter))
	}
	return text
}

// clockSlack is how much the clocks of two machines may differ without a warning.
const clockSlack = 5 * time.Second

func checkClock(f *Facts) check.Result {
	ahead := f.Arbiter.Written.Sub(f.Now)
	switch {
	case f.Arbiter.Written.IsZero():
		return ok("%s; nothing to compare with", f.Now.UTC().Format(time.RFC3339))
	case ahead > clockSlack:
		return warn("",
			"the local time is %s, but the record was written at %s according to its writer's clock",
			f.Now.UTC().Format(time.RFC3339), f.Arbiter.Written.UTC().Format(time.RFC3339))
	}
	return ok("%s, not before the record was written", f.Now.UTC().Format(time.RFC3339))
}

func checkHealthListen(f *Facts) check.Result {
	h := f.Health
	switch {
	case f.Settings.HealthListen == "":
		return warn("", "no address is set, so only the log shows whether this member is armed")
	case h.Own:
		return ok("%s, in use by this member's agent", f.Settings.HealthListen)
	case h.Err != nil:
		return refuse("", "%v", h.Err)
	}
	return ok("%s is free", f.Settings.HealthListen)
}
