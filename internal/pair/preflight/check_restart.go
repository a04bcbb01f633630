package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
)

// Restarter says who starts etcd again after the agent stopped it for a claim, as far as etcd's
// process shows that. The zero value means unknown.
type Restarter struct {
	etcdprocess.Manager
	Service etcdprocess.Service       // of the unit; Restart is empty if systemd did not say
	Policy  etcdprocess.RestartPolicy // of the container; Name is empty if its engine did not say
	Err     error                     // why manager or service are not known
}

func checkRestart(f *Facts) check.Result {
	p := f.Process
	r := f.Process.Restarter
	switch {
	case p.Mode == etcdprocess.ModeSupervise:
		return ok("the agent starts etcd itself")
	case !p.Running:
		return unchecked("start etcd", "not checked: no etcd was found")
	case r.Pod:
		return ok("a kubelet")
	case r.Unit != "" && r.Service.Restart == "always":
		return ok("%s with Restart=always", r.Unit)
	case r.Unit != "" && r.Service.Restart != "":
		return checkRestartPolicy(r, f.Dir.User == 0)
	case r.Policy.Name != "":
		return checkContainerPolicy(r)
	case errors.Is(r.Err, fs.ErrPermission) && r.Container != "":
		return warn("install the agent with --run-as root", "not known: %v", r.Err)
	case r.Container != "" &&
		(errors.Is(r.Err, fs.ErrNotExist) || errors.Is(r.Err, syscall.ECONNREFUSED)):
		return unchecked("run systemctl enable --now "+r.Engine+".socket", "not known: %v", r.Err)
	case errors.Is(r.Err, context.DeadlineExceeded), r.Err != nil && r.Container != "":
		return unchecked("", "not known: %v", r.Err) // what it said before still holds
	case r.Err != nil:
		return warn("", "not known: %v", r.Err)
	}
	return warn("", "not known: process %d does not belong to a pod, a container or a systemd unit",
		p.PID)
}

func checkContainerPolicy(r Restarter) check.Result {
	p := r.Policy
	remedy := fmt.Sprintf("run %s update --restart always %s, which does not restart it, and set "+
		"restart: always in its compose file", r.Engine, p.Container)
	has := fmt.Sprintf("the container %s has the restart policy %s", p.Container, p.Name)
	switch {
	case p.Name == "always" || p.Name == "unless-stopped":
		return ok("%s", has)
	case p.Watched:
		return warn("unless another program starts it again, "+remedy, "not known: %s", has)
	case p.Name == "on-failure" && p.Retries == 0:
		return refuseWithoutBarring(remedy, "%s: this member can take over, but after a takeover by "+
			"the other member, its etcd exits and may stay down", has)
	}
	return refuse(remedy,
		"%s: etcd could stay down after the agent stopped it to take over, and all writes would fail",
		has)
}

// checkRestartPolicy evaluates a unit with another Restart= than always. The agent stops etcd by
// SIGKILL, after which some of those settings start it again, and an agent of root asks systemd for
// the start.
func checkRestartPolicy(r Restarter, root bool) check.Result {
	remedy := fmt.Sprintf("set Restart=always for %s (systemctl edit %s)", r.Unit, r.Unit)
	restart := r.Service.Restart
	if root || slices.Contains([]string{"on-failure", "on-abnormal", "on-abort"}, restart) {
		return refuseWithoutBarring(remedy,
			"%s has Restart=%s: this member can take over, but after a takeover by the other member, its "+
				"etcd exits and may stay down", r.Unit, restart)
	}
	return refuse(remedy, "%s has Restart=%s: systemd would not start etcd again after the agent "+
		"stopped it to take over, and all writes would fail", r.Unit, restart)
}

func checkStartLimit(f *Facts) check.Result {
	p := f.Process
	r := f.Process.Restarter
	switch {
	case p.Mode == etcdprocess.ModeSupervise:
		return ok("the agent waits for etcd as long as it takes")
	case !p.Running:
		return unchecked("start etcd", "not checked: no etcd was found")
	case r.Unit != "" && r.Err != nil:
		return unchecked("", "not known: %v", r.Err)
	case r.Service.StartLimit != "":
		return warn(fmt.Sprintf("set TimeoutStartSec=infinity for %s (systemctl edit %[1]s)", r.Unit),
			"%s has Type=notify and TimeoutStartSec=%s: systemd would abort every rejoin "+
				"that needs longer to copy the database", r.Unit, r.Service.StartLimit)
	}
	return ok("no unit limits the time that etcd takes to start")
}

// kubeadmPKI is where kubeadm keeps the certificates of its etcd.
const kubeadmPKI = "/etc/kubernetes/pki/etcd/"

func checkInitialCluster(f *Facts) check.Result {
	p := f.Process
	switch {
	case p.Mode == etcdprocess.ModeSupervise:
		return ok("the agent keeps etcd from starting on an empty disk")
	case p.FlagsErr != nil || !p.Running:
		return unchecked("start etcd", "not checked: the flags of a running etcd are not known")
	case p.Flags.Founds && p.Restarter.Pod && strings.HasPrefix(p.Flags.PeerTLS.Cert, kubeadmPKI):
		// `twok kubeadm check` warns instead, because its installer can put that right for good.
		return ok("as set by kubeadm: on an empty disk the agent, which starts before the kubelet, " +
			"stops a new cluster as soon as etcd has created it")
	case p.Flags.Founds && !p.Next.OnlyJoins:
		return warn("", "--initial-cluster lists no other member: on an empty disk etcd would "+
			"bootstrap a new cluster, and any writes that it acknowledged before the agent stopped it "+
			"would be lost")
	}
	return ok("on an empty disk etcd does not bootstrap a new cluster")
}

func checkNextStart(f *Facts) check.Result {
	n := f.Process.Next
	switch {
	case !f.Process.Running && f.Process.Mode != etcdprocess.ModeSupervise:
		return unchecked("start etcd", "not tried: no etcd was found")
	case errors.Is(n.Err, etcdprocess.ErrUntried):
		return unchecked("check again when the machine is less busy", "not tried: %v", n.Err)
	case n.Err != nil:
		return refuse("", "%v", n.Err)
	case f.Voters.Unstartable && f.Etcd.Err == nil: // without a leader, a rejoin is the cure
		return refuse(
			"give this member an empty data directory: docs/tasks/replace-machine.md#repair-a-disk",
			"etcd would not start again: member/snap lacks the snapshot at which the WAL begins")
	case n.Unread != nil && f.Process.FlagsErr == nil:
		return refuse("let the agent's user read that file, or install the agent with --run-as root; "+
			"a restart of etcd helps until the next change",
			"the flags of etcd's next start cannot be read: %v", n.Unread)
	case n.Unsafe && len(n.Changed) > 0:
		return warn("do not restart etcd before the etcd-flags check passes",
			"changed since etcd started: %s", strings.Join(n.Changed, "; "))
	case len(n.Changed) > 0 && n.Version != "" && !Supported(n.Version):
		return warn("do not restart etcd before the etcd-version check passes: "+
			evaluateVersion(n.Version).Remedy,
			"changed since etcd started: %s", strings.Join(n.Changed, "; "))
	case len(n.Changed) > 0:
		return warn("restart etcd now, while both members are up: otherwise the change is first tried "+
			"during a failover",
			"changed since etcd started: %s", strings.Join(n.Changed, "; "))
	case n.NotRun != nil:
		return ok("etcd %s, whose flags are not tested: %v", n.Version, n.NotRun)
	case n.Version == "":
		return ok("a wrapper, which is not tested")
	}
	return ok("etcd %s accepts its flags", n.Version)
}

// checkUpgrade bars only while 3.6 runs and 3.7 is installed, because a takeover's restart would
// then fail. A member whose 3.7 fails already may get well by a rejoin.
func checkUpgrade(f *Facts) check.Result {
	old := f.OldEntries
	const seen = "the log has a request from etcd 3.5 at index %d, after the newest snapshot: %s"
	version := cmp.Or(f.Process.Next.Version, f.Process.Version)
	next := minor(version)
	switch {
	case old.Err != nil:
		return unchecked("check again", "not checked: %v", old.Err)
	case next == "":
		return unchecked("start etcd", "not checked: etcd's version is not known")
	case next == "3.5":
		return ok("nothing to check before the upgrade to etcd 3.6")
	case old.Last <= old.Snapshot:
		return ok("the log has nothing on which etcd 3.7 would panic")
	case next == "3.6":
		return warn("", seen, old.Last, "before 3.7.4, etcd 3.7 would panic on it at each start")
	case !olderPatch(version, "3.7", 4):
		return ok("etcd %s skips the requests from etcd 3.5 in the log", version)
	case minor(f.Etcd.Version) == "3.6":
		return refuse("", seen, old.Last, "the installed etcd "+next+" would panic on it at its start")
	}
	return refuseWithoutBarring("", seen, old.Last, "etcd "+next+" panics on it at each start")
}

func checkEnvironment(f *Facts) check.Result {
	p := f.Process
	r := f.Process.Restarter
	switch {
	case p.Mode == etcdprocess.ModeSupervise && len(f.Settings.SharedVariables) > 0:
		return warn("run twok service install agent again, with etcd's command; without that unit, "+
			"list the agent's own variables in --private-variables, or TWOK_* if all are meant for etcd",
			"etcd gets %s from the agent's environment", strings.Join(f.Settings.SharedVariables, ", "))
	case p.Mode == etcdprocess.ModeSupervise:
		return ok("etcd gets none of the agent's own variables")
	case !p.Running:
		return unchecked("start etcd", "not checked: no etcd was found")
	case slices.Contains(r.Service.Files, etcdprocess.AgentEnvFile):
		return refuseWithoutBarring("", "%s loads %s, so etcd gets the arbiter's proxy and secrets",
			r.Unit, etcdprocess.AgentEnvFile)
	case p.HasSettings:
		return warn("restart etcd once, while both members are armed",
			"etcd was started with the agent's settings in its environment")
	}
	return ok("etcd gets none of the agent's settings")
}

func checkDependents(f *Facts) check.Result {
	p := f.Process
	r := f.Process.Restarter
	switch {
	case len(p.OwnUnit.Conflicts) > 0:
		return warn("run twok service install agent again, with etcd's command",
			"starting %s, from a script or from a client's unit that wants it, stops this agent",
			strings.Join(p.OwnUnit.Conflicts, ", "))
	case p.Mode == etcdprocess.ModeSupervise:
		return ok("a takeover restarts no unit")
	case !p.Running:
		return unchecked("start etcd", "not checked: no etcd was found")
	case r.Unit != "" && r.Err != nil:
		return unchecked("", "not known: %v", r.Err)
	case len(r.Service.Dependents) > 0:
		when := "at each takeover"
		if f.Settings.Live {
			when = "at each rejoin, and if a takeover cannot be live"
		}
		return warn("in each of them, use Wants="+r.Unit+" instead of Requires=, Requisite=, "+
			"BindsTo= or PartOf= (systemctl edit --full "+r.Service.Dependents[0]+")",
			"%s: systemd stops these with %s %s, and starts etcd only after that",
			strings.Join(r.Service.Dependents, ", "), r.Unit, when)
	}
	return ok("no unit is stopped together with etcd")
}
