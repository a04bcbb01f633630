package preflight

import (
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/daemon/check"
	"twok/internal/pair/failover"
)

func checkArbiterProbe(f *Facts) check.Result {
	a := f.Arbiter
	switch {
	case !a.Probed:
		return refuse("wait for the probe", "store-not-tried: the probe has not finished yet")
	case a.ProbeErr != nil && a.ReadErr != nil:
		return refuse(a.Status.Reason().Remedy(), "store-not-tried: %v", a.ProbeErr)
	case a.ProbeErr != nil:
		return refuse("", "store-not-tried: %v", a.ProbeErr)
	case a.Report.Problem != nil:
		return refuse(a.Report.Problem.Remedy, "store-untrusted: %s", a.Report.Problem)
	}
	advice := a.Report.ExpiryAdvice(f.Now)
	// A running agent only logs the rest, because it cannot see a lifecycle rule that settles it.
	if !f.Running {
		advice = append(advice, a.Report.Advice...)
	}
	if len(advice) > 0 {
		var what, remedies []string
		for _, x := range advice {
			what = append(what, x.What)
			remedies = append(remedies, x.Remedy)
		}
		return warn(strings.Join(remedies, "; "), "%s", strings.Join(what, "; "))
	}
	read := a.Report.Read
	swap := a.Report.Swap
	return ok("%d races, each with one winner; read p50 %v, p99 %v; swap p50 %v, p99 %v",
		a.Report.Rounds, rounded(read.P50), rounded(read.P99), rounded(swap.P50), rounded(swap.P99))
}

func rounded(d time.Duration) time.Duration {
	if d < 10*time.Millisecond {
		return d.Round(10 * time.Microsecond)
	}
	return d.Round(time.Millisecond)
}

func checkArbiterCircular(f *Facts) check.Result {
	a := f.Arbiter
	switch {
	case a.IsCircular:
		return refuse("", "store-untrusted: %v", a.Circular)
	case a.Circular != nil:
		return refuse("make sure that the store and etcd respond", "not checked: %v", a.Circular)
	case !a.CircularChecked:
		return refuse("make sure that etcd responds", "not checked yet")
	case a.SharedHost != "":
		return warn("", "the store is on the host of %s: "+
			"if that host is lost, no member can take over", a.SharedHost)
	}
	return ok("the store does not depend on the pair")
}

func checkRecord(f *Facts) check.Result {
	a := f.Arbiter
	why := a.Status.Reason()
	switch {
	case a.Status == failover.Absent && f.Etcd.Err == nil &&
		f.Etcd.Member != 0 && f.Etcd.Token == nil && !f.Etcd.HasToken:
		return ok("none yet: the leader's agent creates it")
	case why != failover.None && a.ReadErr != nil:
		return refuse(why.Remedy(), "%s: %v", why, a.ReadErr)
	case why != failover.None:
		return refuse(why.Remedy(), "%s", why)
	case f.Etcd.Err == nil && a.Cluster != f.Etcd.Cluster:
		return refuse(failover.RecordForeign.Remedy(),
			"%s: it belongs to cluster %s, but this is cluster %s",
			failover.RecordForeign, arbiter.FormatID(a.Cluster), arbiter.FormatID(f.Etcd.Cluster))
	}
	return ok("%s, generation %d", a.Record, a.Generation)
}

// clearedByAgents says whether a reason goes away by itself once the agents run.
func clearedByAgents(r failover.Reason) bool {
	switch r {
	case failover.RecordMissing, failover.TokenMissing,
		failover.TokenLate, failover.TokenPending, failover.VoteUnsure,
		failover.ThirdVoterSince, failover.LogCompacted:
		return true
	}
	return false
}

func checkToken(f *Facts) check.Result {
	a := f.Arbiter
	switch {
	case !a.Evaluated:
		return refuse("make sure that etcd and the arbiter respond", "not armed: not known yet")
	case a.Armed:
		return ok("armed")
	case a.Reason == failover.Barred:
		return ok("the record and the token are valid")
	case a.Alone && a.Reason == failover.None:
		return warn("bring the other member back", "not armed: this member leads alone")
	case a.Reason == failover.None:
		return refuse("wait", "not armed: etcd has no leader, or its member list is not known yet")
	case !f.Running && a.Reason == failover.RecordMissing:
		return ok("not armed yet: %s: the agents create the record and the token", a.Reason)
	case !f.Running && clearedByAgents(a.Reason):
		return warn(a.Reason.Remedy(), "not armed: %s", a.Reason)
	}
	return refuse(a.Reason.Remedy(), "not armed: %s", a.Reason)
}
