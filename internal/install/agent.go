package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"twok/internal/clock"
	"twok/internal/daemon/setting"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install/systemd"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/paircert"
	"twok/internal/ui"
)

// AgentSettingsFile holds the variables of the agent's service.
const AgentSettingsFile = "/etc/twok/agent.env"

const (
	agentUnit  = "twok-agent.service"
	etcdDropIn = "twok.conf"
)

// Agent is the service of twok agent.
func Agent() Service {
	return Service{Name: "agent", unit: "systemd/" + agentUnit,
		SettingsFile: AgentSettingsFile, HealthListen: "127.0.0.1:7380",
		plan: planAgent, check: checkAgent, ready: agentReady, planRemoval: planAgentRemoval}
}

// planAgent plans the agent in signal mode, or in supervise mode if etcd's command was given.
func planAgent(ctx context.Context, in *installation) (err error) {
	if in.options.JoinToken != nil {
		if err := in.join(ctx); err != nil {
			return err
		}
	}
	if in.get("arbiter") == "" {
		return nil // the caller names the missing flag, before anybody looks for etcd
	}
	if err := in.inheritURL(); err != nil {
		return err
	}
	in.storeNotifyProxy()
	if err := in.planStores(); err != nil {
		return err
	}
	if kept, err := in.keepUnit(ctx); kept || err != nil {
		return err
	}
	if len(in.options.EtcdCommand) > 0 {
		in.dataDir, err = planSupervise(ctx, in)
	} else {
		in.dataDir, err = planSignal(ctx, in)
	}
	if err != nil {
		return err
	}
	writes := []string{in.dataDir}
	if trace := in.get("trace"); trace != "" {
		writes = append(writes, filepath.Dir(trace))
		in.Dirs = append(in.Dirs, filepath.Dir(trace))
	}
	in.Unit.AllowPaths(writes...)
	writes = append(writes, "-"+string(paircert.Installed)) // the agent renews them, if they exist
	in.Optional = []string{paircert.Installed.CA(paircert.Peer),
		paircert.Installed.CA(paircert.Client)}
	in.Unit.Set("ReadWritePaths", systemd.Words(writes...))
	return in.setShippedDefaults()
}

// planStores comes after the arbiter's URL is final.
func (in *installation) planStores() error {
	if err := cmp.Or(in.noteIfNew(), in.planBackupAccess()); err != nil {
		return err
	}
	in.planBackup()
	return in.addArbiterAccess()
}

// noteIfNew tells a new installation from a change or an upgrade. Settings without a unit, as a
// removal leaves them, bring the former agent back, unless this run leads to a pair by itself.
func (in *installation) noteIfNew() error {
	former, err := in.service.Setting("arbiter")
	_, missing := os.Stat(in.service.SettingsFile)
	namesPair := former != in.get("arbiter") || in.options.JoinToken != nil ||
		in.options.Stage != InPair
	in.isNew = missing != nil || namesPair && !in.service.IsInstalled() && !IsSupervising()
	return err
}

// setShippedDefaults gives a new installation the settings of the shipped agent.env, but for its
// examples of addresses and files. A later one must not get them: a setting that its file does not
// name has the agent's own default.
func (in *installation) setShippedDefaults() error {
	if !in.isNew {
		return nil
	}
	shipped, err := systemd.ShippedSettings("systemd/agent.env")
	if err != nil {
		return err
	}
	if v := setting.Variable("claim-after"); in.options.OtherAgent != nil &&
		!slices.Contains(in.given, v) {
		in.Settings.Set(v, "") // it may be left from another pair
	}
	in.choosesClaimAfter = in.get("claim-after") == "" && !in.isGiven("claim-after")
	if in.choosesClaimAfter {
		in.timing.other = in.options.OtherAgent
		in.setDefault("claim-after", in.timing.claimAfter().String())
	}
	for _, s := range in.options.Settings {
		value := shipped.Get(setting.Variable(s.Name))
		if value != "" && !strings.Contains(value, "/") && !s.IsSet() {
			in.setDefault(s.Name, value)
		}
	}
	return nil
}

// addArbiterAccess adds what the stores of the record and the backups need beside the flags.
func (in *installation) addArbiterAccess() (err error) {
	for _, v := range slices.Sorted(slices.Values(os.Environ())) {
		name, value, _ := strings.Cut(v, "=")
		isTaken := func(scheme string) bool { return isStoreVariable(scheme, name) }
		if etcdsettings.IsProxy(name) || slices.ContainsFunc(in.storeSchemes(), isTaken) {
			err = errors.Join(err, in.setVariable(name, value))
		}
	}
	for _, flag := range in.arbiterFileFlags() {
		if path := in.foundArbiterFile(flag); path != "" && in.takesFound(flag) {
			in.setDefault(flag, path)
		}
	}
	return err
}

// takesFound says whether the file at the default path is used without its flag. If the stored
// settings do not name that token, it may be a former store's.
func (in *installation) takesFound(flag string) bool {
	return flag != "arbiter-token-file" || in.isNew
}

// foundArbiterFile is the file at the usual place for a flag that was not given, or empty.
func (in *installation) foundArbiterFile(flag string) string {
	path := in.service.copyPath(setting.Variable(flag))
	_, err := os.Stat(path)
	if err != nil || in.isGiven(flag) || !slices.Contains(in.arbiterFileFlags(), flag) {
		return ""
	}
	return path
}

// arbiterFileFlags are the flags whose files the installer looks for by itself.
func (in *installation) arbiterFileFlags() []string {
	switch {
	case !strings.HasPrefix(strings.ToLower(in.get("arbiter")), "https://"):
		return nil
	case in.get("arbiter-user") != "":
		return []string{"arbiter-ca-file"}
	}
	return []string{"arbiter-ca-file", "arbiter-token-file"}
}

// missingArbiterFiles names the files that the installer has not found, or their flags.
func (in *installation) missingArbiterFiles() string {
	var paths []string
	for _, flag := range in.arbiterFileFlags() {
		switch {
		case in.get(flag) != "":
		case in.takesFound(flag):
			paths = append(paths, in.service.copyPath(setting.Variable(flag)))
		default:
			paths = append(paths, "--"+flag)
		}
	}
	return strings.Join(paths, " and no ")
}

// adaptTo lets the unit see etcd's files, and notes etcd's timing.
func (in *installation) adaptTo(etcd etcdprocess.Local) {
	e := etcdsettings.Of(etcd)
	in.timing.election = e.Election
	for _, t := range []etcdprocess.TLS{e.Client.TLS, e.Peer.TLS} {
		in.Unit.AllowPaths(t.Cert, t.Key, t.ClientCert, t.ClientKey, t.CA)
	}
	in.Unit.AllowPaths(etcd.Path(etcd.Flags.ConfigFile))
}

// fencedExitTime is more than an etcd lives that exits on its fence.
const fencedExitTime = 3 * time.Second

// planAgentRemoval refuses while this member needs its agent, and gives a supervised etcd back to
// its own unit.
func planAgentRemoval(ctx context.Context, o RemoveOptions,
	settings *systemd.Settings, r *systemd.Removal) error {
	r.DropIns = append(dropIns(), shutdownDropIns()...)
	// An agent that does not answer holds nothing back.
	st, _, err := AgentHealth(ctx, Agent().value(settings, "health-listen"))
	idle := st.Phase().InPair() || st.Phase() == failover.Starting || st.Why() == failover.OneMember
	if err == nil && !idle && !o.Force {
		return ui.Hint(fmt.Errorf("the pair needs this agent now: its role is %s", st.Role),
			"wait until `twok status` shows both members; or pass --yes: a member that leads alone goes "+
				"on, and a fenced one stays stopped")
	}
	// No agent will be there to allow the next start of a member that serves alone (P38).
	if err == nil && st.Phase() == failover.Alone || err != nil && !agentIsWanted(ctx) {
		// Without a running etcd the fence stays, and explains itself.
		etcd, err := FindEtcd(ctx, Agent().value(settings, "data-dir"))
		if err == nil && clock.Sleep(ctx, fencedExitTime) && etcd.StillRuns() {
			r.Stopped = func() error {
				if member.Fenced(etcd.DataDir) != failover.StartWaits {
					return nil
				}
				return member.Unfence(etcd.DataDir)
			}
		}
	}
	supervising, err := installedUnit(superviseUnit)
	if err != nil || supervising == nil {
		return err
	}
	r.Units = append(r.Units, superviseUnit)
	former, err := systemd.Show(ctx, cmp.Or(supervising.Get("Conflicts"), "etcd.service"))
	switch {
	case err != nil:
		return err
	case former.Loaded:
		r.Restore = cmp.Or(supervising.Get("Conflicts"), "etcd.service")
	case !o.Force:
		return ui.Hint(fmt.Errorf("%s runs etcd, and there is no other unit to run it", superviseUnit),
			"pass --yes to stop etcd too")
	}
	return nil
}
