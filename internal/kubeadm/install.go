package kubeadm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	"twok/internal/endpoints"
	"twok/internal/install"
	"twok/internal/install/systemd"
	"twok/internal/kube"
	"twok/internal/kubeadm/change"
	"twok/internal/kubeadm/check"
	"twok/internal/kubeadm/facts"
	"twok/internal/ui"
)

// InstallOptions say how a node is protected. A node ignores what is not for its kind.
type InstallOptions struct {
	// These are the settings of those services. The ones that were given are stored.
	Agent, Leader, Watcher setting.Set
	JoinToken              func(context.Context) (string, error) // as in install.Options
	Endpoints              bool
	NoEndpoints            bool          // takes Endpoints back
	RestartEtcd            bool          // with JoinOnlyFlag, and not only at the next boot
	Endpoint               string        // HOST[:PORT] that becomes the controlPlaneEndpoint, or empty
	CertSAN                string        // one more name for the apiserver's certificate, or empty
	Witness                string        // the name of the node at the third site, or empty
	HealthHost             string        // of the health ports; empty: as it is, or loopback
	Wait                   time.Duration // for each step
	Print                  io.Writer     // not nil: the plan goes there, and nothing is changed
	Log                    io.Writer
}

// installer makes the plan of one Install.
type installer struct {
	plan
	InstallOptions
	*facts.Facts
	api facts.API
	// storesAgent says that the plan installs the agent. Otherwise its flags have no effect.
	storesAgent bool
}

// Install protects this node. It can be repeated, and then mends what was undone.
func Install(ctx context.Context, o InstallOptions) (Outcome, error) {
	unlock, err := change.Lock(ctx, o.Log)
	if err != nil {
		return Outcome{}, err
	}
	defer unlock()
	f, a, err := facts.Gather(ctx)
	if err != nil {
		return Outcome{}, err
	}
	defer a.Close()
	if f.APIErr != nil {
		return Outcome{}, f.APIErr
	}
	in := &installer{InstallOptions: o, Facts: f, api: a,
		plan: plan{nodeName: f.Node.Name, role: f.Node.Role()}}
	fmt.Fprintf(o.Log, "%s is a %s node\n", in.nodeName, in.role)
	for _, part := range []func(context.Context) error{
		in.takeLossSettings, in.explainPreference, in.planAddress, in.planCertSAN,
		in.planProxy, in.planClients, in.planGuard, in.planPublisher, in.planDNS, in.planWatcher,
		in.planJoinOnly,
	} {
		if err := part(ctx); err != nil {
			return Outcome{}, err
		}
	}
	in.sayUnusedURLs()
	in.sayWhatIsLeft()
	if o.Print != nil {
		return in.outcome(), in.print(o.Print)
	}
	if err := in.run(ctx, o.Log); err != nil || !in.storesAgent {
		return in.outcome(), err
	}
	advice, err := install.BackupAdvice()
	in.next = append(advice, in.next...)
	return in.outcome(), err
}

// serviceStep installs a service.
func (in *installer) serviceStep(ctx context.Context, svc install.Service, what string,
	o install.Options) (step, error) {
	if in.HealthHost != "" {
		_, port, err := net.SplitHostPort(svc.HealthListen)
		if err != nil {
			return step{}, err
		}
		values := map[string]string{"health-listen": net.JoinHostPort(in.HealthHost, port)}
		maps.Copy(values, o.Values)
		o.Values = values
	}
	o.Wait = in.Wait
	o.Log = in.Log
	prepared, err := svc.Prepare(ctx, o)
	if err != nil {
		return step{}, err
	}
	isNew := !svc.IsInstalled() && !in.State.Owns(svc)
	return step{
		what:  fmt.Sprintf("run %s, %s", svc.UnitName(), what),
		print: prepared.Print,
		check: func(ctx context.Context) error {
			err := prepared.Check(ctx, 0)
			if err == nil || ui.CodeOf(err) != ui.ExitError || ctx.Err() != nil {
				return err
			}
			if errors.Is(err, install.ErrOccupied) {
				return err
			}
			// The installer's hint names --skip-check, which this command does not have.
			return ui.Hint(errors.New(err.Error()), "fix what the check of the "+svc.Name+
				" reports above, and run the same command again")
		},
		do: func(ctx context.Context) error {
			if isNew {
				in.State.Services = append(in.State.Services, svc.Name)
			}
			if err := change.SaveState(in.State); err != nil {
				return err
			}
			result, err := prepared.Apply(ctx)
			if err == nil {
				fmt.Fprintln(in.Log, result.Unit, "runs:", result.State)
				for _, line := range result.Next {
					fmt.Fprintln(in.Log, line)
				}
			}
			return err
		},
		undo: func(ctx context.Context) error {
			if err := prepared.Undo(ctx); err != nil || !isNew {
				return err
			}
			if err := forgetService(in.State, svc); err != nil {
				return err
			}
			return deleteStateIfEmpty(in.State)
		},
	}, nil
}

func (in *installer) planProxy(ctx context.Context) error {
	if in.Proxy.InPod {
		in.say("The proxy's static pod is left unchanged.")
		return nil
	}
	listen, err := install.Proxy().Setting("listen")
	if err != nil {
		return err
	}
	usable := []string{"", facts.ProxyAddress, "0.0.0.0:7445", "[::]:7445", ":7445"}
	if !slices.Contains(usable, listen) {
		return ui.Hint(fmt.Errorf("%s makes the proxy listen on %s, but kubeadm nodes need it on %s",
			install.Proxy().SettingsFile, listen, facts.ProxyAddress),
			"run `twok service remove proxy --purge` first")
	}
	servers, err := facts.ReadAPIServers(ctx, in.api, in.Node)
	if err != nil {
		return err
	}
	var addresses []string
	for _, s := range servers {
		addresses = append(addresses, s.String())
	}
	s, err := in.serviceStep(ctx, install.Proxy(), "for "+strings.Join(addresses, " and "),
		install.Options{Values: map[string]string{
			"servers": strings.Join(addresses, ","), "kind": "apiserver", "discover": "true",
			"cert": in.Node.Cert, "key": in.Node.Key, "ca": in.Node.CA,
			"server-name": facts.ProxyServer.Name,
		}})
	in.add(s)
	return err
}

func (in *installer) planClients(context.Context) error {
	for _, c := range in.Clients {
		if c.Server != facts.ProxyServer || c.Route == facts.Direct {
			in.add(in.clientStep(c))
		}
	}
	if config := in.Cluster.KubeProxy; config != nil && config.Server.IsProxy() &&
		in.KubeProxy == facts.Direct {
		in.add(step{what: "restart kube-proxy, so that it uses the proxy; Services keep working",
			do: func(ctx context.Context) error {
				return change.MoveKubeProxy(ctx, in.api, in.Node.Name, facts.ProxyServer, in.Wait, in.Log)
			}})
	}
	return nil
}

func (in *installer) clientStep(c facts.ClientStatus) step {
	moved := false
	return step{
		what: fmt.Sprintf("point %s to the proxy, and restart %s; %s",
			c.Kubeconfig, c.Program, restartEffect(c.Client)),
		do: func(ctx context.Context) error {
			err := change.Await(ctx, in.Wait, in.Log, c.Kubeconfig+" to work through the proxy",
				func() error { return facts.Through(c.Kubeconfig, facts.ProxyServer).Ready(ctx) })
			if err != nil {
				return err
			}
			if !c.Server.IsProxy() {
				in.State.Kubeconfigs[c.Kubeconfig] = c.Server
			}
			if err := change.SaveState(in.State); err != nil {
				return err
			}
			moved = true
			return moveClient(ctx, c.Client, facts.ProxyServer, in.Wait, in.Log)
		},
		undo: func(ctx context.Context) error {
			if !moved || c.Server.IsProxy() {
				return nil
			}
			err := moveClient(ctx, c.Client, c.Server, max(in.Wait, change.RestartTimeout), in.Log)
			if err != nil {
				return err
			}
			delete(in.State.Kubeconfigs, c.Kubeconfig)
			return change.SaveState(in.State)
		},
	}
}

// planGuard installs the agent or the leader, and removes the other one.
func (in *installer) planGuard(ctx context.Context) error {
	switch {
	case !in.Node.IsControlPlane():
		return nil
	case in.Node.Etcd == nil:
		in.say("No etcd member runs here, so this node gets no agent and uses no arbiter.")
		in.say("With two members, run `twok service install agent --join` on each; with more, " +
			"run `twok service install leader`.")
		return in.EtcdErr
	case in.HasOtherAgent():
		in.say("This etcd member already has an agent, which is left unchanged.")
		return nil
	case in.Facts.Agent.InPod:
		in.say("etcd.yaml has twok's patches, which are left unchanged.")
		return nil
	case in.EtcdErr != nil && in.Facts.Agent.HasUnit && in.JoinToken != nil:
		return ui.Hint(in.EtcdErr, "to move a member that is out of the cluster to a new arbiter, "+
			"run `twok service install agent --join`")
	case in.EtcdErr != nil && in.Facts.Agent.HasUnit:
		// The member may be out, and needs its agent to rejoin.
		in.add(step{what: "start " + install.Agent().UnitName() + " unless it is running",
			do: func(ctx context.Context) error {
				return systemd.Start(ctx, in.Log, install.Agent().UnitName())
			}})
		in.say("The agent's settings were not changed: %v.", in.EtcdErr)
		return nil
	case in.EtcdErr != nil:
		return ui.Hint(in.EtcdErr, "fix etcd first; if its member has to rejoin, run `twok service "+
			"install agent --arbiter URL --data-dir "+in.Node.Etcd.DataDir+" --skip-check`")
	}
	switch facts.DecideGuard(in.Voters, in.PresentGuard()) {
	case facts.AgentGuard:
		return in.planAgent(ctx)
	case facts.LeaderGuard:
		return in.planLeader(ctx)
	}
	if in.JoinToken != nil || in.InstallOptions.Agent.Named("arbiter").IsSet() {
		in.say("etcd has one member, and is not protected. Next, %s.", facts.AddSecondNode)
		return in.planAgent(ctx)
	}
	in.say("etcd has one member. Run this again when a second control-plane node has joined.")
	return nil
}

func (in *installer) planAgent(ctx context.Context) error {
	defaults := map[string]string{}
	if in.followsGivenPods() {
		defaults["return-after"] = "10s" // the leadership is to follow each switchover
	}
	stage := install.InPair
	if in.Voters < 2 {
		stage = install.Single
	}
	in.storesAgent = true
	s, err := in.serviceStep(ctx, install.Agent(),
		"alongside this member of a pair; etcd keeps running",
		install.Options{Settings: in.InstallOptions.Agent, Required: []string{"arbiter"},
			JoinToken:  in.JoinToken,
			Values:     map[string]string{"data-dir": in.Node.Etcd.DataDir},
			Defaults:   defaults,
			Stage:      stage,
			NotifyLike: in.notifySource(),
			// The check refuses a member that is alone, whose agent is installed already.
			SkipCheck: in.Voters < 2 && in.Facts.Agent.HasUnit})
	if errors.As(err, new(install.MissingSetting)) {
		return ui.Hint(ui.UsageError("etcd has two members, so this node needs --arbiter or --join"),
			"`twok service install arbiter` starts a store at a third site, and prints its join token")
	}
	in.add(s)
	in.planRetirement(install.Leader(), in.Facts.Leader)
	return err
}

func (in *installer) planLeader(ctx context.Context) error {
	if in.Facts.Leader.InPod {
		in.say("The static pod of twok leader is left unchanged.")
	} else {
		values := map[string]string{"data-dir": in.Node.Etcd.DataDir}
		if strings.EqualFold(in.Witness, in.Node.Name) {
			values["weight"] = "-1"
		}
		s, err := in.serviceStep(ctx, install.Leader(),
			fmt.Sprintf("for a cluster of %d voters", in.Voters),
			install.Options{Settings: in.InstallOptions.Leader, Values: values})
		if err != nil {
			return err
		}
		in.add(s)
	}
	in.planRetirement(install.Agent(), in.Facts.Agent)
	return nil
}

// planRetirement removes the service for the other number of members. Its settings stay, for the
// way back.
func (in *installer) planRetirement(svc install.Service, f facts.Service) {
	if !f.HasUnit {
		return
	}
	o := install.RemoveOptions{Log: in.Log}
	in.add(step{
		what:  fmt.Sprintf("remove %s, which is not used with %d voters", svc.UnitName(), in.Voters),
		check: func(ctx context.Context) error { return svc.PrintRemove(ctx, o, io.Discard) },
		do:    func(ctx context.Context) error { return svc.Remove(ctx, o) },
		final: true,
	})
}

func (in *installer) planPublisher(ctx context.Context) error {
	wanted := in.Endpoints || in.State.Endpoints != facts.EndpointsOff ||
		len(in.Cluster.Publishing()) > 0
	switch {
	case !wanted || !in.Node.IsControlPlane():
		return nil
	case in.NoEndpoints:
		in.planNoPublisher()
		return nil
	case in.Publisher.InPod:
		in.say("The DaemonSet twok-endpoints is left unchanged.")
		return nil
	case in.Publisher.HasUnit && !in.State.Owns(install.Endpoints()):
		in.say("%s was installed manually and is left unchanged.", install.Endpoints().UnitName())
		return nil
	case len(in.Cluster.ControlPlane()) < 2 && in.State.Endpoints == facts.EndpointsOff:
		return ui.Hint(ui.UsageError("--endpoints needs two control-plane nodes, but there is only one"),
			"omit it until the second one has joined")
	}
	cfg, err := in.publisherConfig()
	if err != nil {
		return err
	}
	values := map[string]string{
		"node": cfg.Node, "address": cfg.Address.String(), "kubeconfig": cfg.Kubeconfig,
		"server": facts.ProxyServer.URL, "zones": strings.Join(cfg.Zones, ","),
	}
	if in.Witness != "" {
		values["witness"] = in.Witness
	}
	// Its own check would go through the proxy, which may not run yet.
	s, err := in.serviceStep(ctx, install.Endpoints(), "which publishes this node's apiserver",
		install.Options{Values: values, SkipCheck: true,
			Defaults: map[string]string{"port": strconv.Itoa(cfg.Port)}})
	if err != nil {
		return err
	}
	s.check = func(ctx context.Context) error { return in.checkPublisher(ctx, cfg) }
	// The state comes first, so that Remove knows of a slice whenever there is one.
	if in.State.Endpoints != facts.EndpointsOn || !in.Node.HasFlag() {
		in.add(step{what: "have the watcher restart this apiserver with " + facts.ReconcilerFlag +
			", when all nodes are ready for that; " + apiserverRestartEffect,
			do: func(context.Context) error {
				in.State.Endpoints = facts.EndpointsPublishing
				return change.SaveState(in.State)
			}})
	}
	s.final = true // without the agent, a failover that begins now would not end
	in.add(s)
	return nil
}

// planNoPublisher takes the steps of Remove that concern --endpoints.
func (in *installer) planNoPublisher() {
	if in.State.Endpoints == facts.EndpointsOff {
		if in.Publisher.IsPresent() {
			in.say("The publisher was set up manually and is kept: " +
				"docs/endpoints.md#turn-it-off explains how to remove it.")
		}
		return
	}
	// The other watchers must not set the flag again, and the last node must know that it is the last.
	in.add(step{what: "report that this node runs without a publisher", final: true,
		do: func(ctx context.Context) error {
			own := facts.SummaryOf(in.Cluster.Own)
			if !own.HasProxy {
				return nil
			}
			own.Report.Endpoints = facts.EndpointsOff
			return change.WriteReport(ctx, in.api, in.Cluster.Own, &own.Report)
		}})
	r := &remover{RemoveOptions: RemoveOptions{Wait: in.Wait, Log: in.Log}, Facts: in.Facts,
		api: in.api, hasAPI: true}
	r.planSteps(change.DecideSwitchOff(in.State.Endpoints, in.Node.HasFlag()))
	in.steps = append(in.steps, r.steps...)
	in.next = append(in.next, r.next...)
	others := slices.DeleteFunc(in.Cluster.Publishing(),
		func(name string) bool { return name == in.Node.Name })
	if len(others) > 0 {
		in.say("Run the same command on %s. Until then, "+
			"running it without --no-endpoints re-enables the publisher here.", facts.ListNames(others))
	}
}

// publisherConfig leads to the node's own apiserver, and not through the proxy.
func (in *installer) publisherConfig() (cfg endpoints.Config, err error) {
	address, err := netip.ParseAddrPort(in.Node.APIServerAddress())
	if err != nil {
		return cfg, fmt.Errorf("--advertise-address in %s: %w", in.Node.APIServer.Path, err)
	}
	cfg = endpoints.Defaults()
	cfg.Node = in.Node.Name
	cfg.Address = address.Addr()
	cfg.Port = int(address.Port())
	cfg.Kubeconfig = facts.AdminKubeconfig
	cfg.Server = "https://" + address.String()
	cfg.Zones = in.Cluster.ZonesWithoutServer()
	return cfg, nil
}

func (in *installer) checkPublisher(ctx context.Context, cfg endpoints.Config) error {
	if _, err := change.EditedManifest(in.Node, true); err != nil {
		return ui.Hint(err, "omit --endpoints, or follow docs/endpoints.md#turn-it-on manually")
	}
	lacking := in.Cluster.Names(func(n facts.ClusterNode) bool { return n.Zone == "" })
	if len(lacking) > 0 && in.State.Endpoints == facts.EndpointsOff {
		return ui.Hint(errors.New("--endpoints needs each node's zone, but none is set for "+
			facts.ListNames(lacking)), "kubectl label node "+lacking[0]+" "+kube.ZoneLabel+"=ZONE")
	}
	if in.Publisher.HasUnit {
		return nil // the watcher reports what it lacks, which must not keep the rest from being mended
	}
	report, err := endpoints.CheckSettings(ctx, cfg, daemon.Process{})
	if err != nil {
		return err
	}
	return report.Err()
}

// planDNS only begins the move. The check dns says what has come of it, and the watcher goes on.
func (in *installer) planDNS(context.Context) error {
	if !change.DNSIsCrowded(in.Cluster) || cmp.Or(in.Loss.Mode, daemon.Enforce) != daemon.Enforce {
		return nil
	}
	in.add(step{what: "move a replica of CoreDNS to another node; the others keep serving",
		final: true,
		do: func(ctx context.Context) error {
			c, err := facts.ReadCluster(ctx, in.api, in.Node)
			var pod *corev1.Pod
			if err == nil {
				pod, err = change.SpreadDNS(ctx, in.api, c)
			}
			switch {
			case err != nil:
				fmt.Fprintf(in.Log, "the watcher will retry: %v\n", err)
			case pod != nil:
				fmt.Fprintln(in.Log, change.SpreadText(pod))
			}
			return ctx.Err()
		}})
	return nil
}

// takeLossSettings puts those that were given over those of the installed watcher.
func (in *installer) takeLossSettings(context.Context) error {
	given := &in.InstallOptions.Watcher
	if !in.Node.IsControlPlane() {
		*given = setting.Set{given.Named("mode")}
	}
	for name, field := range map[string]*string{"mode": (*string)(&in.Loss.Mode),
		"fence-command": &in.Loss.FenceCommand, "power-on-command": &in.Loss.PowerOnCommand,
		"prefer-pods": &in.PreferPods} {
		if s := given.Named(name); s != nil && s.IsSet() {
			*field = s.Text()
		}
	}
	if err := in.Loss.CheckCommands(); err != nil {
		return ui.Hint(ui.UsageError("%v", err),
			"specify an executable that accepts a node name, or an empty string: "+check.FencingPage)
	}
	return nil
}

// followsGivenPods is false for the default selector, which must not shorten the delay of --weight.
func (in *installer) followsGivenPods() bool {
	if given := in.InstallOptions.Watcher.Named("prefer-pods"); given != nil && given.IsSet() {
		return in.PreferPods != facts.PreferNoPods
	}
	return !slices.Contains([]string{"", facts.DefaultPreferPods, facts.PreferNoPods}, in.PreferPods)
}

func (in *installer) explainPreference(context.Context) error {
	switch given := in.InstallOptions.Watcher.Named("prefer-pods"); {
	case given == nil || !given.IsSet():
	case !in.followsGivenPods():
		in.say("The agent keeps its --return-after, which `twok service install agent` can change.")
	case in.Node.Etcd == nil:
		in.say("--prefer-pods has no effect without an etcd member here. " +
			"Set --weight on an agent instead.")
	case in.Voters > 2:
		in.say("--prefer-pods has no effect with %d voters, whose majority wins a partition.", in.Voters)
	default:
		in.say("--prefer-pods sets the agent's --return-after to 10s unless it is already set. " +
			"The value stays until you change it with `twok service install agent`.")
	}
	return nil
}

// planWatcher comes after all that can be taken back, because with its report the cluster begins to
// rely on this node's proxy.
func (in *installer) planWatcher(ctx context.Context) error {
	o := install.Options{SkipCheck: true, Settings: in.InstallOptions.Watcher}
	s, err := in.serviceStep(ctx, install.KubeadmWatcher(), "which repeats the checks, acts when a "+
		"node is lost, and moves kube-proxy to the proxy when every node has one", o)
	if in.Facts.Watcher.HasUnit && !in.State.Applications {
		in.sayWhatIsNew()
	}
	start := s.do
	s.do = func(ctx context.Context) error {
		in.State.Applications = true
		return start(ctx)
	}
	s.final = true
	in.add(s)
	return err
}

func (in *installer) sayWhatIsNew() {
	in.say("New: when a control-plane node is lost, the watchers remove its pods from their Services.")
	in.say("After --evict-after they start stand-ins for pods labeled twok/failover=stand-in; " +
		"--fence-command moves more.")
	in.say("They also keep CoreDNS on more than one node, "+
		"and steer pods away from a failed apiserver: %s.",
		check.LossPage)
}

func (in *installer) sayWhatIsLeft() {
	others := slices.DeleteFunc(in.Cluster.WithoutProxy(),
		func(name string) bool { return name == in.Node.Name })
	switch {
	case len(others) > 0:
		in.say("Run the same command on %s, unless you already have.", facts.ListNames(others))
	case !in.Node.IsControlPlane():
		in.say("Run the same command on each other node.")
	}
	if in.Node.IsControlPlane() {
		in.say("For a kubectl that fails over, pass --kubeconfig %s.", facts.ProxyKubeconfig)
	}
	in.say("`twok kubeadm check --wait 5m` on a control-plane node shows when the cluster is " +
		"protected.")
}
