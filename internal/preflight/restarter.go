package preflight

import (
	"context"
	"fmt"
	"strings"

	"twok/internal/etcdproc"
)

// Restarter says who starts etcd again after the agent stopped it for a claim, as far as etcd's
// process shows that. The zero value means unknown.
type Restarter struct {
	etcdproc.Manager
	Service etcdproc.Service // of the unit; Restart is empty if systemd did not say
	Err     error            // why manager or service are not known
}

// lookRestarter looks who manages a process, and asks systemd for its unit.
func lookRestarter(ctx context.Context, pid int) Restarter {
	by, err := etcdproc.ManagerOf(pid)
	r := Restarter{Manager: by, Err: err}
	if r.Unit != "" {
		r.Service, r.Err = etcdproc.AskSystemd(ctx, r.Unit)
	}
	return r
}

func restarted(f *Facts) Result {
	p, r := f.Process, f.Process.Restarter
	switch {
	case p.Mode == etcdproc.ModeSupervise:
		return ok("the agent starts etcd itself")
	case !p.Running:
		return warn("", "not looked at: no etcd was found")
	case r.Pod:
		return ok("a kubelet")
	case r.Unit != "" && r.Service.Restart == "always":
		return ok("%s with Restart=always", r.Unit)
	case r.Unit != "" && r.Service.Restart != "":
		return refuse(fmt.Sprintf("set Restart=always for %s (systemctl edit %s)", r.Unit, r.Unit),
			"%s has Restart=%s: systemd would not start etcd again "+
				"after the agent stopped it to take over, and nobody could write", r.Unit, r.Service.Restart)
	case r.Err != nil:
		return warn("", "not known: %v", r.Err)
	}
	return warn("", "not known: process %d is of no pod and no systemd unit", p.PID)
}

func nextStart(f *Facts) Result {
	n := f.Process.Next
	switch {
	case !f.Process.Running && f.Process.Mode != etcdproc.ModeSupervise:
		return warn("start etcd", "not tried: no etcd was found")
	case n.Err != nil:
		return refuse("", "%v", n.Err)
	case len(n.Changed) > 0:
		return warn("restart etcd now, while both members are there: "+
			"a failover would be the first time that this is started",
			"newer than the etcd that runs: %s", strings.Join(n.Changed, "; "))
	case n.Version == "":
		return ok("a wrapper, which is not tried")
	}
	return ok("etcd %s takes its flags", n.Version)
}
