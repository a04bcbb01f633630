package preflight

import (
	"cmp"
	"errors"
	"strings"

	"twok/arbiter"
	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
)

func checkEtcdAnswers(f *Facts) check.Result {
	e := f.Etcd
	switch {
	case etcdapi.WrongPassword(cmp.Or(e.Err, e.Token)):
		return refuse(etcdapi.PasswordRemedy, "%s: %v", failover.EtcdAuth, cmp.Or(e.Err, e.Token))
	case e.Err != nil:
		if etcdapi.Denied(e.Err) {
			return refuse(failover.EtcdAuth.Remedy(), "%s: %v", failover.EtcdAuth, e.Err)
		}
		return refuse("", "%s: a linearizable member list: %v", f.Settings.ClientURL, e.Err)
	case e.Leader == 0:
		return refuse("", "no-leader: %s has no leader", arbiter.FormatID(e.Member))
	case e.Peer != nil:
		return refuse("", "etcd-down: %v", e.Peer)
	case len(e.Errors) > 0:
		return refuse(failover.EtcdAlarm.Remedy(), "etcd-alarm: %s", strings.Join(e.Errors, "; "))
	case e.Alarm:
		return refuse(failover.EtcdAlarm.Remedy(), "etcd-alarm: NOSPACE")
	case etcdapi.Denied(e.Token):
		return refuse(failover.EtcdAuth.Remedy(), "the key of the pair token: %v", e.Token)
	case e.Token != nil:
		return refuse("", "the key of the pair token: %v", e.Token)
	}
	return ok("member %s of cluster %s, leader %s",
		arbiter.FormatID(e.Member), arbiter.FormatID(e.Cluster), arbiter.FormatID(e.Leader))
}

func checkVoters(f *Facts) check.Result {
	e := f.Etcd
	names := strings.Join(e.Voters, ", ")
	switch {
	case e.Err != nil:
		return unchecked("make sure that etcd responds first",
			"not checked: etcd did not return a linearizable member list")
	case !e.Listed:
		return refuse("wait until this member is promoted, or add it",
			"%s is not one of the voters (%s)",
			arbiter.FormatID(e.Member), names)
	case len(e.Voters) > 2:
		return refuse("", "third-voter: %s", names)
	case f.isSingle():
		return refuse(failover.OneMember.Remedy(), "%s: %s", failover.OneMember, names)
	case len(e.Voters) < 2 && f.Arbiter.Alone:
		return refuse(aloneRemedy, "this member is alone: it has the only copy of the newest writes")
	case len(e.Voters) < 2:
		return refuse("", "only %s", names)
	case len(e.Learners) > 0:
		return warn("promote it or remove it", "%s, and a learner: %s",
			names, strings.Join(e.Learners, ", "))
	}
	return ok("%s", names)
}

// isSingle says whether the cluster has never been a pair.
func (f *Facts) isSingle() bool {
	recordAgrees := f.Arbiter.Status != failover.Readable || f.Arbiter.Reason == failover.None
	return len(f.Etcd.Voters) == 1 && f.Etcd.Token == nil && !f.Etcd.HasToken && recordAgrees
}

const aloneRemedy = "bring the other member back: it rejoins automatically once it is reachable"

// LacksSecondMember says whether a check refuses because the cluster has never been a pair, or
// because the record lets this member lead alone.
func LacksSecondMember(r check.Result) bool {
	return r.Remedy == failover.OneMember.Remedy() || r.Remedy == aloneRemedy
}

func checkStoredMembers(f *Facts) check.Result {
	switch {
	case f.Etcd.Err != nil || f.Etcd.Member == 0:
		return unchecked("make sure that etcd responds first",
			"not checked: etcd did not return a linearizable member list")
	case errors.Is(f.Etcd.Stored, member.ErrBusy):
		return unchecked("check again", "not checked: %v", f.Etcd.Stored)
	case f.Etcd.Stored != nil:
		return refuse("", "%v", f.Etcd.Stored)
	}
	return ok("the database has the same members")
}

// checkSnapshots only warns, because the agent does not restart a barred member's etcd (P33).
func checkSnapshots(f *Facts) check.Result {
	switch v := f.Voters; {
	case v.Check == failover.RaftBeyondRepair:
		return warn("the agent cannot repair that, and the other member will not take over: "+
			"docs/operations.md#rafts-voters",
			"this member has outdated voters: %s", v.Detail)
	case v.Check == failover.RaftExposed:
		return warn(failover.SnapshotDue.Remedy(), "%s", v.Detail)
	case v.Unstartable:
		return unchecked("see the next-start check", "not checked: a snapshot file is missing")
	case v.Detail != "":
		return warn("", "this member has outdated voters: %s", v.Detail)
	case f.Process.Version == "":
		return unchecked("start etcd first", "not checked: etcd's version is not known")
	case v.Err != nil:
		return unchecked("check again", "not checked: %v", v.Err)
	}
	return ok("Raft's voters match the member list, now and at etcd's next start")
}

func checkAddresses(f *Facts) check.Result {
	p := f.Process
	listed := f.Etcd.PeerURLs
	switch {
	case p.FlagsErr != nil || len(listed) == 0:
		return unchecked("make sure that etcd responds first",
			"not checked: flags or member list are not known")
	case p.Flags.Advertises && !etcdapi.SameURLs(p.Flags.PeerURLs, listed):
		return warn("", "the member list has %s, but etcd's --initial-advertise-peer-urls is %s",
			strings.Join(listed, ","), strings.Join(p.Flags.PeerURLs, ","))
	}
	return ok("%s", strings.Join(listed, ","))
}

func checkOtherMember(f *Facts) check.Result {
	if len(f.Other) == 0 {
		return unchecked("", "not checked: no other voter is known")
	}
	for _, o := range f.Other {
		switch {
		case o.Self:
			return refuse("let each etcd listen on its own address and advertise it (--listen-client-urls, "+
				"--advertise-client-urls); with TLS, its --cert-file must name that address too",
				"the client URL of %s points to this member", o.Name)
		case o.Peer != nil:
			return refuse("", "%s: %v", o.Name, o.Peer)
		case o.Client != nil:
			return refuse("", "%s: client port: %v", o.Name, o.Client)
		}
	}
	return ok("%s responds on its peer and client ports", f.Other[0].Name)
}

func checkRejoin(f *Facts) check.Result {
	switch {
	case !f.Rejoin.Tried:
		return unchecked("make sure that both members respond", "not tried: no other voter responds")
	case f.Rejoin.Err != nil:
		return refuseWithoutBarring("", "%v", f.Rejoin.Err)
	}
	return ok("both members accept the requests that a rejoin needs")
}

func minor(v string) string {
	w := strings.SplitN(v, ".", 3)
	if len(w) < 2 {
		return v
	}
	return w[0] + "." + w[1]
}

func checkMixedVersions(f *Facts) check.Result {
	for _, o := range f.Other {
		newer := max(etcdapi.Minor(o.Version), etcdapi.Minor(f.Process.Version))
		remedy := ""
		if isLaterLine(newer) {
			remedy = upgradeTwok(newer) + ", and only then the older etcd"
		}
		switch {
		case f.Process.VersionErr != nil || o.Version == "":
			return unchecked("make sure that both members respond",
				"not compared: at least one version is not known")
		case minor(o.Version) != minor(f.Process.Version):
			return warn(remedy, "etcd %s here, %s at %s", f.Process.Version, o.Version, o.Name)
		}
	}
	if len(f.Other) == 0 {
		return unchecked("make sure that both members respond", "not compared: no other voter is known")
	}
	return ok("etcd %s on both members", minor(f.Process.Version))
}
