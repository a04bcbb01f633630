package preflight

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"twok/arbiter"
	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/walsurgery"
)

func checkDataDir(f *Facts) check.Result {
	d := f.Dir
	switch {
	case f.Etcd.Dir != "":
		return refuse(
			"give --data-dir "+f.Etcd.Dir+", or the URLs of the etcd that uses "+f.Settings.DataDir,
			"the etcd at %s uses %s, not %s", f.Settings.ClientURL, f.Etcd.Dir, f.Settings.DataDir)
	case errors.Is(d.Err, fs.ErrNotExist):
		return refuse("give etcd's own --data-dir; start etcd once, so that it makes it",
			"%s does not exist", f.Settings.DataDir)
	case d.Err != nil:
		return refuse("", "%v", d.Err)
	case !d.IsDir:
		return refuse("", "%s is not a directory", f.Settings.DataDir)
	case errors.Is(d.Write, syscall.EROFS):
		return refuse("if the file system is mounted for writing, the sandbox of the agent's unit "+
			"is the cause: restart the agent, and name the directory in its ReadWritePaths",
			"state-unwritable: %v", d.Write)
	case d.Write != nil:
		return refuse("", "state-unwritable: %v", d.Write)
	case d.User != 0 && d.User != d.Owner:
		return refuse("", "%s belongs to user %d, this is user %d: "+
			"etcd could not open what is written here", f.Settings.DataDir, d.Owner, d.User)
	case f.Etcd.Err == nil && f.Etcd.Member != 0 && f.Etcd.Data != 0 && f.Etcd.Member != f.Etcd.Data:
		return refuse("give --client-url and --peer-url of the etcd that runs on this --data-dir",
			"the data are of member %s, and %s is member %s",
			arbiter.FormatID(f.Etcd.Data), f.Settings.ClientURL, arbiter.FormatID(f.Etcd.Member))
	case d.StateFile != nil:
		return refuseWithoutBarring("check the file's owner; without it rollbacks of the store "+
			"and clones of the disk are not noticed", "the agent's state file: %v", d.StateFile)
	}
	return ok("%s, of user %d, writable", f.Settings.DataDir, d.Owner)
}

func checkWALDir(f *Facts) check.Result {
	t := f.Trial
	p := f.Process
	inside := filepath.Join("member", "wal")
	switch {
	case t.FileSystem == "" && f.Dir.Err == nil:
		return unchecked("", "not checked: the member directory was not seen")
	case t.Link != "":
		return refuse("", "%s is a symbolic link", t.Link)
	case t.Mount != "" && filepath.Base(t.Mount) == "wal":
		return refuse("", "%s is on a mount of its own", t.Mount)
	case p.FlagsErr == nil && p.Flags.WALDir != "" &&
		!etcdprocess.SamePath(p.Flags.WALDir, filepath.Join(p.Flags.DataDir, inside)) &&
		!etcdprocess.SamePath(p.Flags.WALDir, filepath.Join(f.Settings.DataDir, inside)):
		return refuse("", "etcd was told --wal-dir %s", p.Flags.WALDir)
	case errors.Is(f.Locks.DB, fs.ErrNotExist) && f.Locks.WAL != nil:
		return refuseWithoutBarring("start etcd once", "etcd has never run here: no database and no WAL")
	case f.Locks.WAL != nil && p.FlagsErr != nil:
		return unchecked("",
			"what etcd was told is not known, and there is no WAL in the data directory: %v", f.Locks.WAL)
	}
	return ok("the WAL is %s", filepath.Join(f.Settings.DataDir, inside))
}

func checkLocks(f *Facts) check.Result {
	l := f.Locks
	p := f.Process
	switch {
	case !l.Seen:
		return unchecked("", "not checked")
	case errors.Is(l.DB, fs.ErrNotExist):
		return refuseWithoutBarring("start etcd once", "etcd has never run here: %v", l.DB)
	case l.DB != nil:
		return refuse("run the agent as etcd's user or as root", "%v", l.DB)
	case errors.Is(l.WAL, walsurgery.ErrNoWAL): // a rejoin makes one
		return refuseWithoutBarring("", "%v", l.WAL)
	case l.WAL != nil:
		return refuse("", "%v", l.WAL)
	case l.Trial != nil:
		return refuse("", "tried beside the data: %v", l.Trial)
	case p.Running != l.WALHeld && !p.Waiting && p.Err == nil && f.Etcd.Err != nil:
		return unchecked("let etcd answer first", "not checked: etcd may be starting or exiting")
	case p.Running && !p.Waiting && !l.WALHeld:
		return refuse("", "etcd (process %d) runs, but its lock on the WAL of this "+
			"directory is not seen: is another directory mounted there for etcd?", p.PID)
	case p.Running && p.Waiting:
		return refuseWithoutBarring("see who has the lock: /proc/locks",
			"etcd (process %d) waits for the lock of its database", p.PID)
	case p.Running:
		return ok("held by etcd")
	case l.WALHeld:
		return refuse("run the agent in etcd's PID namespace or the host's, "+
			"as etcd's user or with CAP_SYS_PTRACE", "wal-in-use: somebody who is not seen holds the WAL")
	}
	return ok("free")
}

func checkExchange(f *Facts) check.Result {
	t := f.Trial
	switch {
	case t.Mount != "" && filepath.Base(t.Mount) != "wal":
		return refuse("mount its parent instead", "%s is a mount point: it cannot be exchanged", t.Mount)
	case t.Exchange != nil:
		return refuse("", "%v", t.Exchange)
	case t.FileSystem == "":
		return unchecked("", "not tried: the member directory was not seen")
	case t.Overlay:
		return warn("put the data directory on a volume: "+
			"a directory of the image's layers cannot be exchanged",
			"on an overlay file system, where it works for what was written since")
	}
	return ok("RENAME_EXCHANGE works (%s)", t.FileSystem)
}

func checkFreeSpace(f *Facts) check.Result {
	s := f.Space
	switch {
	case errors.Is(s.Err, walsurgery.ErrNoSpace):
		return refuse(failover.DiskFull.Remedy(), "%s: %v", failover.DiskFull, s.Err)
	case s.Err == nil && s.Need == 0:
		return unchecked("", "not checked")
	case s.Err != nil:
		return unchecked("let the other checks of the data directory pass first",
			"not checked: %v", s.Err)
	}
	if s.Free < 2*s.Need {
		return warn("", "%d MB free, %d MB needed: less than twice that", s.Free>>20, s.Need>>20)
	}
	return ok("%d MB free, %d MB needed", s.Free>>20, s.Need>>20)
}

// checkProcess bars a member whose etcd answers and cannot be found, because it could not be
// stopped.
func checkProcess(f *Facts) check.Result {
	r := oneProcess(f)
	r.Bars = r.Bars && (f.Process.K3s || !f.Process.Running && f.Etcd.Err == nil)
	return r
}

func oneProcess(f *Facts) check.Result {
	p := f.Process
	switch {
	case p.Err != nil:
		return refuse("", "%v", p.Err)
	case !p.Running && p.Mode == etcdprocess.ModeSupervise:
		return refuse("the agent starts it: run the agent; to move a running member under it, "+
			"check while etcd still runs", "etcd-down: no etcd runs on this data directory")
	case !p.Running:
		return refuse("", "etcd-down: no process has %s open",
			filepath.Join(f.Settings.DataDir, "member", "snap", "db"))
	case p.K3s:
		return refuse("run etcd apart from k3s, as its external datastore",
			"process %d: %v", p.PID, etcdprocess.ErrK3s)
	case p.Others > 0:
		return refuse("stop all but one", "%d processes have the database open", p.Others+1)
	case p.Paused:
		return refuse("resume it (SIGCONT)", "process %d is paused", p.PID)
	}
	return ok("process %d, %s mode", p.PID, p.Mode)
}

func checkSignal(f *Facts) check.Result {
	p := f.Process
	switch {
	case !p.Running && p.Mode == etcdprocess.ModeSupervise:
		return ok("etcd will be a child of the agent")
	case !p.Running:
		return unchecked("start etcd", "not tried: no etcd was found")
	case p.Signal != nil:
		return refuse("", "process %d: %v", p.PID, p.Signal)
	}
	return ok("process %d takes signals from here", p.PID)
}

func checkVersion(f *Facts) check.Result {
	p := f.Process
	switch {
	case p.VersionErr != nil && !p.Running && p.Mode == etcdprocess.ModeSignal,
		errors.Is(p.VersionErr, etcdprocess.ErrUntried),
		errors.Is(p.VersionErr, etcdprocess.ErrNotRunning):
		return unchecked("", "version-unknown: %v", p.VersionErr)
	case p.VersionErr != nil && !p.Running: // a wrapper has no version before it has started etcd
		return refuseWithoutBarring("", "version-unknown: %v", p.VersionErr)
	case p.VersionErr != nil:
		return refuse("", "version-unknown: %v", p.VersionErr)
	case !SupportedLine(etcdapi.Minor(p.Version)):
		return refuse("", "etcd %s", p.Version)
	case losesPromotions(p.Version):
		return refuse("upgrade etcd to 3.5.20 or later, one member after the other",
			"etcd %s does not write into its database that a learner was promoted: "+
				"after a rejoin, or if a member joined as a learner, no member could take over", p.Version)
	case StaleReads(p.Version):
		return warn("upgrade to 3.5.28, 3.6.9 or later", "etcd %s can serve stale reads "+
			"as a leader that was paused and woke up (etcd issue 20418)", p.Version)
	}
	return ok("etcd %s", p.Version)
}

func checkFlags(f *Facts) check.Result {
	p := f.Process
	if p.FlagsErr != nil {
		return refuse("start etcd; run the agent as etcd's user or with CAP_SYS_PTRACE", "%v", p.FlagsErr)
	}
	bad, where := unsafeFlags(p.Flags)
	switch {
	case bad != "":
		return refuse("", "%s: etcd was told %s%s", failover.EtcdUnsafe, bad, where)
	case p.Mode == etcdprocess.ModeSupervise &&
		!etcdprocess.SamePath(p.Flags.DataDir, f.Settings.DataDir):
		return refuse("give both the same --data-dir", "etcd was told --data-dir %s, the agent %s",
			p.Flags.DataDir, f.Settings.DataDir)
	case p.CommandErr != nil:
		return refuse("give etcd's own command after --", "%v", p.CommandErr)
	}
	if p.Command != nil {
		switch next, file := unsafeFlags(*p.Command); {
		case next != "":
			return refuse("", "%s: the command after -- has %s%s", failover.EtcdUnsafe, next, file)
		case p.Command.DataDir != "" && !etcdprocess.SamePath(p.Command.DataDir, f.Settings.DataDir):
			return refuse("give both the same --data-dir",
				"the command after -- has --data-dir %s, the agent %s", p.Command.DataDir, f.Settings.DataDir)
		}
	}
	return ok("none that twok refuses%s", where)
}

// unsafeFlags lists the flags under which the rules do not hold, and their config file, if any.
func unsafeFlags(e etcdprocess.Flags) (names, where string) {
	var bad []string
	for _, x := range []struct {
		is   bool
		name string
	}{
		{e.ForceNewCluster, "--force-new-cluster"},
		{e.UnsafeNoFsync, "--unsafe-no-fsync"},
		{!e.PreVote, "--pre-vote=false"},
	} {
		if x.is {
			bad = append(bad, x.name)
		}
	}
	if e.ConfigFile != "" {
		where = " in " + e.ConfigFile
	}
	return strings.Join(bad, ", "), where
}

func checkEtcdAnswers(f *Facts) check.Result {
	e := f.Etcd
	switch {
	case e.Err != nil:
		if etcdapi.Denied(e.Err) {
			return refuse(failover.EtcdAuth.Remedy(), "%s: %v", failover.EtcdAuth, e.Err)
		}
		return refuse("", "%s: a linearizable member list: %v", f.Settings.ClientURL, e.Err)
	case e.Leader == 0:
		return refuse("", "no-leader: %s has none", arbiter.FormatID(e.Member))
	case e.Peer != nil:
		return refuse("", "etcd-down: %v", e.Peer)
	case len(e.Errors) > 0:
		return refuse(failover.EtcdAlarm.Remedy(), "etcd-alarm: %s", strings.Join(e.Errors, "; "))
	case e.Alarm:
		return refuse(failover.EtcdAlarm.Remedy(), "etcd-alarm: NOSPACE")
	case e.Token != nil:
		return refuse(failover.EtcdAuth.Remedy(), "the key of the pair token: %v", e.Token)
	}
	return ok("member %s of cluster %s, leader %s",
		arbiter.FormatID(e.Member), arbiter.FormatID(e.Cluster), arbiter.FormatID(e.Leader))
}

func checkVoters(f *Facts) check.Result {
	e := f.Etcd
	names := strings.Join(e.Voters, ", ")
	switch {
	case e.Err != nil:
		return unchecked("let etcd answer first", "not checked: etcd gives no linearizable member list")
	case !e.Listed:
		return refuse("wait until this member was promoted, or add it", "%s is none of the voters (%s)",
			arbiter.FormatID(e.Member), names)
	case len(e.Voters) > 2:
		return refuse("", "third-voter: %s", names)
	case len(e.Voters) < 2 && f.Arbiter.Alone:
		return refuse("bring the other member back: it rejoins by itself when it answers",
			"this member is alone: it has the only copy of the newest writes")
	case len(e.Voters) < 2:
		return refuse("", "only %s", names)
	case len(e.Learners) > 0:
		return warn("promote it or remove it", "%s, and a learner: %s",
			names, strings.Join(e.Learners, ", "))
	}
	return ok("%s", names)
}

func checkStoredMembers(f *Facts) check.Result {
	switch {
	case f.Etcd.Err != nil || f.Etcd.Member == 0:
		return unchecked("let etcd answer first", "not checked: etcd gives no linearizable member list")
	case errors.Is(f.Etcd.Stored, member.ErrBusy):
		return unchecked("check again", "not checked: %v", f.Etcd.Stored)
	case f.Etcd.Stored != nil:
		return refuse("", "%v", f.Etcd.Stored)
	}
	return ok("the database has the same members")
}

func checkOtherMember(f *Facts) check.Result {
	if len(f.Other) == 0 {
		return unchecked("", "not checked: no other voter is known")
	}
	for _, o := range f.Other {
		switch {
		case o.Self:
			return refuse("let each member advertise its own address (--advertise-client-urls)",
				"the client URL of %s leads to this member", o.Name)
		case o.Peer != nil:
			return refuse("", "%s: %v", o.Name, o.Peer)
		case o.Client != nil:
			return refuse("", "%s: client port: %v", o.Name, o.Client)
		}
	}
	return ok("%s answers on peer and client port", f.Other[0].Name)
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
		switch {
		case f.Process.VersionErr != nil || o.Version == "":
			return unchecked("let both members answer", "not compared: not both versions are known")
		case minor(o.Version) != minor(f.Process.Version):
			return warn("", "etcd %s here, %s at %s", f.Process.Version, o.Version, o.Name)
		}
	}
	if len(f.Other) == 0 {
		return unchecked("let both members answer", "not compared: no other voter is known")
	}
	return ok("etcd %s at both", minor(f.Process.Version))
}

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
		return refuse("let the store and etcd answer", "not checked: %v", a.Circular)
	case !a.CircularChecked:
		return refuse("let etcd answer", "not checked yet")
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
		return ok("none yet: the agent of the member that leads creates it")
	case why != failover.None && a.ReadErr != nil:
		return refuse(why.Remedy(), "%s: %v", why, a.ReadErr)
	case why != failover.None:
		return refuse(why.Remedy(), "%s", why)
	case f.Etcd.Err == nil && a.Cluster != f.Etcd.Cluster:
		return refuse(failover.RecordForeign.Remedy(), "%s: it is of cluster %s, this is %s",
			failover.RecordForeign, arbiter.FormatID(a.Cluster), arbiter.FormatID(f.Etcd.Cluster))
	}
	return ok("%s, generation %d", a.Record, a.Generation)
}

// clearedByAgents says whether a reason goes away by itself once the agents run.
func clearedByAgents(r failover.Reason) bool {
	switch r {
	case failover.RecordMissing, failover.TokenMissing, failover.TokenBad,
		failover.TokenMisnamed, failover.TokenLate, failover.TokenPending:
		return true
	}
	return false
}

func checkToken(f *Facts) check.Result {
	a := f.Arbiter
	switch {
	case !a.Evaluated:
		return refuse("let etcd and the arbiter answer", "not armed: not known yet")
	case a.Armed:
		return ok("armed")
	case a.Reason == failover.Barred:
		return ok("the record and the token are in order")
	case a.Alone && a.Reason == failover.None:
		return warn("bring the other member back", "not armed: this member leads alone")
	case a.Reason == failover.None:
		return refuse("wait", "not armed: etcd has no leader, or its member list is not known yet")
	case !f.Running && a.Reason == failover.RecordMissing:
		return ok("not armed yet: %s: the agents create record and token", a.Reason)
	case !f.Running && clearedByAgents(a.Reason):
		return warn(a.Reason.Remedy(), "not armed: %s", a.Reason)
	}
	return refuse(a.Reason.Remedy(), "not armed: %s", a.Reason)
}

// clockSlack is how much the clocks of two machines may differ without a warning.
const clockSlack = 5 * time.Second

func checkClock(f *Facts) check.Result {
	ahead := f.Arbiter.Written.Sub(f.Now)
	switch {
	case f.Arbiter.Written.IsZero():
		return ok("%s; nothing to compare with", f.Now.UTC().Format(time.RFC3339))
	case ahead > clockSlack:
		return warn("", "this clock says %s, the record was written at %s by its writer's",
			f.Now.UTC().Format(time.RFC3339), f.Arbiter.Written.UTC().Format(time.RFC3339))
	}
	return ok("%s, not before the record was written", f.Now.UTC().Format(time.RFC3339))
}

func checkHealthListen(f *Facts) check.Result {
	h := f.Health
	switch {
	case f.Settings.HealthListen == "":
		return warn("", "none is given, so only the log says whether this member is armed")
	case h.Own:
		return ok("%s, where this member's agent answers", f.Settings.HealthListen)
	case h.Err != nil:
		return refuse("", "%v", h.Err)
	}
	return ok("%s is free", f.Settings.HealthListen)
}
