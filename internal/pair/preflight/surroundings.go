package preflight

import (
	"context"
	"os"
	"slices"
	"strings"

	"twok/internal/daemon/check"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
)

// inspectOwnUnit asks systemd for the unit that twok service install gives to a supervising agent.
// It returns nothing for any other unit, and if systemd does not say.
func inspectOwnUnit(ctx context.Context) etcdprocess.Service {
	by, err := etcdprocess.ManagerOf(os.Getpid())
	if err != nil || by.Unit != "twok-etcd.service" {
		return etcdprocess.Service{}
	}
	s, _ := etcdprocess.AskSystemd(ctx, by.Unit)
	return s
}

func checkEnvironment(f *Facts) check.Result {
	p := f.Process
	r := f.Process.Restarter
	switch {
	case p.Mode == etcdprocess.ModeSupervise && len(f.Settings.SharedVariables) > 0:
		return warn("run twok service install agent again, with etcd's command; without that unit, "+
			"name the agent's own variables in --private-variables, or TWOK_* if all are meant for etcd",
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
			"a start of %s, by a script or by a client's unit that wants it, stops this agent",
			strings.Join(p.OwnUnit.Conflicts, ", "))
	case p.Mode == etcdprocess.ModeSupervise:
		return ok("a takeover restarts no unit")
	case !p.Running:
		return unchecked("start etcd", "not checked: no etcd was found")
	case r.Unit != "" && r.Err != nil:
		return unchecked("", "not known: %v", r.Err)
	case len(r.Service.Dependents) > 0:
		return warn("in each of them, write Wants="+r.Unit+" in place of Requires=, Requisite=, "+
			"BindsTo= or PartOf= (systemctl edit --full "+r.Service.Dependents[0]+")",
			"%s: systemd stops these with %s at each takeover, and starts etcd only after that",
			strings.Join(r.Service.Dependents, ", "), r.Unit)
	}
	return ok("no unit is stopped together with etcd")
}

func checkAddresses(f *Facts) check.Result {
	p := f.Process
	listed := f.Etcd.PeerURLs
	switch {
	case p.FlagsErr != nil || len(listed) == 0:
		return unchecked("let etcd answer first", "not checked: flags or member list are not known")
	case p.Flags.Advertises && !etcdapi.SameURLs(p.Flags.PeerURLs, listed):
		return warn("", "the member list has %s, and etcd's --initial-advertise-peer-urls %s",
			strings.Join(listed, ","), strings.Join(p.Flags.PeerURLs, ","))
	}
	return ok("%s", strings.Join(listed, ","))
}
