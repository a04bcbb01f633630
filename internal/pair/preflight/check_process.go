package preflight

import (
	"context"
	"errors"
	"path/filepath"
	"strings"

	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
)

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
		return refuse("run the agent, which starts etcd; to move a running member under the agent, run "+
			"this check while etcd is still running", "etcd-down: no etcd runs on this data directory")
	case !p.Running:
		return refuse("", "etcd-down: no process has %s open",
			filepath.Join(f.Settings.DataDir, "member", "snap", "db"))
	case p.K3s:
		return refuse("run etcd separately from k3s, as its external datastore",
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
	return ok("the agent can send signals to process %d", p.PID)
}

// checkVersion evaluates the installed etcd too, because a takeover and a rejoin start that one.
func checkVersion(f *Facts) check.Result {
	p := f.Process
	switch {
	case p.installsUnsupported():
		r := evaluateVersion(p.Next.Version)
		r.Detail = "at the next start: " + r.Detail
		return r
	case p.ranLaterLine():
		return evaluateVersion(lineName(p.LastLine))
	case p.VersionErr != nil && !p.Running && p.Mode == etcdprocess.ModeSignal,
		errors.Is(p.VersionErr, etcdprocess.ErrUntried),
		errors.Is(p.VersionErr, etcdprocess.ErrNotRunning):
		return unchecked("", "etcd-never-seen: %v", p.VersionErr)
	case p.VersionErr != nil && !p.Running: // a wrapper has no version before it has started etcd
		return refuseWithoutBarring("", "etcd-never-seen: %v", p.VersionErr)
	case p.VersionErr != nil:
		return refuse("", "etcd-never-seen: %v", p.VersionErr)
	}
	return evaluateVersion(p.Version)
}

// installsUnsupported says whether etcd's next start runs another version, which would bar the
// member.
func (p Process) installsUnsupported() bool {
	return p.Next.Version != "" && p.Next.Version != p.Version && !Supported(p.Next.Version)
}

// ranLaterLine says whether an etcd that cannot be asked now was too new when it last ran.
func (p Process) ranLaterLine() bool { return p.VersionErr != nil && isLaterLine(p.LastLine) }

const useSupportedEtcd = "use a current patch release of etcd 3.5, 3.6 or 3.7"

func evaluateVersion(version string) check.Result {
	switch line := etcdapi.Minor(version); {
	case isLaterLine(line):
		return refuse(upgradeTwok(line), "etcd %s is newer than this twok supports", version)
	case !SupportedLine(line):
		return refuse(useSupportedEtcd, "etcd %s", version)
	case losesPromotions(version):
		return refuse("upgrade etcd to 3.5.20 or later, one member at a time",
			"etcd %s does not record in its database that a learner was promoted: after a rejoin, or if a "+
				"member joined as a learner, no member could take over", version)
	case StaleReads(version):
		return warn("upgrade to 3.5.28, 3.6.9 or later",
			"etcd %s can serve stale reads when a paused leader resumes (etcd issue 20418)", version)
	}
	return ok("etcd %s", version)
}

// checkFlags bars a member whose running etcd has flags that cannot be read. The core itself sees
// those that are unsafe.
func checkFlags(f *Facts) check.Result {
	switch p := f.Process; {
	case p.FlagsErr == nil:
		r := evaluateFlags(f)
		r.Bars = false
		return r
	case errors.Is(p.FlagsErr, context.DeadlineExceeded):
		return unchecked("check again when the machine is less busy", "%v", p.FlagsErr)
	case !p.Running || errors.Is(p.FlagsErr, etcdprocess.ErrNotRunning):
		return refuseWithoutBarring("start etcd; run the agent as etcd's user or with CAP_SYS_PTRACE",
			"%v", p.FlagsErr)
	}
	return refuse("correct etcd's configuration file, and run the agent as etcd's user or as root",
		"%v", f.Process.FlagsErr)
}

func evaluateFlags(f *Facts) check.Result {
	p := f.Process
	bad, where := unsafeFlags(p.Flags)
	switch {
	case bad != "":
		return refuse("", "%s: etcd was given %s%s", failover.EtcdUnsafe, bad, where)
	case p.Mode == etcdprocess.ModeSupervise &&
		!etcdprocess.SamePath(p.Flags.DataDir, f.Settings.DataDir):
		return refuse("use the same --data-dir for etcd and the agent",
			"etcd has --data-dir %s, but the agent has %s",
			p.Flags.DataDir, f.Settings.DataDir)
	case p.CommandErr != nil:
		return refuse("pass etcd's own command after --", "%v", p.CommandErr)
	}
	if p.Command != nil {
		switch next, file := unsafeFlags(*p.Command); {
		case next != "":
			return refuse("", "%s: the command after -- has %s%s", failover.EtcdUnsafe, next, file)
		case p.Command.DataDir != "" && !etcdprocess.SamePath(p.Command.DataDir, f.Settings.DataDir):
			return refuse("use the same --data-dir for etcd and the agent",
				"the command after -- has --data-dir %s, but the agent has %s",
				p.Command.DataDir, f.Settings.DataDir)
		}
	}
	if p.Next.Unsafe {
		return refuse("", "%s: etcd's next start would have an unsafe flag, from %s", failover.EtcdUnsafe,
			strings.Join(p.Next.Changed, " or "))
	}
	if p.Next.Unseen != nil {
		return warn("let the agent's user read that file, or install the agent with --run-as root",
			"an unsafe flag would go undetected until etcd's next start, in %v", p.Next.Unseen)
	}
	return ok("no unsafe flags%s", where)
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
