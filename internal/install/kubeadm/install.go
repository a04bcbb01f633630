package kubeadm

import (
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

	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	"twok/internal/endpoints"
	"twok/internal/install"
	"twok/internal/install/kubeadm/nodeloss"
	"twok/internal/install/systemd"
	"twok/internal/kube"
	"twok/internal/ui"
)

// InstallOptions say how a node is protected. A node ignores what is not for its kind.
type InstallOptions struct {
	// These are the settings of those services. The ones that were given are stored.
	Agent, Leader, Watcher setting.Set
	JoinToken              func(context.Context) (string, error) // as in install.Options
	Endpoints              bool
	NoEndpoints            bool          // takes Endpoints back
	Witness                string        // the name of the node at the third site, or empty
	Wait                   time.Duration // for each step
	Print                  io.Writer     // not nil: the plan goes there, and nothing is changed
	Log                    io.Writer
}

// installer makes the plan of one Install.
type installer struct {
	plan
	InstallOptions
	*facts
	api api
}

// Install protects this node. It can be repeated, and then mends what was undone.
func Install(ctx context.Context, o InstallOptions) (Outcome, error) {
	unlock, err := lock(ctx, o.Log)
	if err != nil {
		return Outcome{}, err
	}
	defer unlock()
	f, a, err := gather(ctx)
	if err != nil {
		return Outcome{}, err
	}
	defer a.close()
	if f.apiErr != nil {
		return Outcome{}, f.apiErr
	}
	in := &installer{InstallOptions: o, facts: f, api: a,
		plan: plan{nodeName: f.node.name, role: f.node.role()}}
	fmt.Fprintf(o.Log, "%s is a %s node\n", in.nodeName, in.role)
	for _, part := range []func(context.Context) error{
		in.planProxy, in.planClients, in.planGuard, in.planPublisher, in.planDNS, in.planWatcher,
	} {
		if err := part(ctx); err != nil {
			return Outcome{}, err
		}
	}
	in.sayWhatIsLeft()
	if o.Print != nil {
		return in.outcome(), in.print(o.Print)
	}
	return in.outcome(), in.run(ctx, o.Log)
}

// serviceStep installs a service. Its health endpoint listens on all addresses, as in the shipped
// manifests, so that the cluster's Prometheus and `twok status` reach it.
func (in *installer) serviceStep(ctx context.Context, svc install.Service, what string,
	o install.Options) (step, error) {
	_, port, err := net.SplitHostPort(svc.HealthListen)
	if err != nil {
		return step{}, err
	}
	defaults := map[string]string{"health-listen": ":" + port}
	maps.Copy(defaults, o.Defaults)
	o.Defaults = defaults
	o.Wait = in.Wait
	o.Log = in.Log
	prepared, err := svc.Prepare(ctx, o)
	if err != nil {
		return step{}, err
	}
	isNew := !svc.IsInstalled() && !in.state.owns(svc)
	return step{
		what:  fmt.Sprintf("run %s, %s", svc.UnitName(), what),
		print: prepared.Print,
		check: func(ctx context.Context) error {
			err := prepared.Check(ctx)
			if err == nil || ui.CodeOf(err) != ui.ExitError || ctx.Err() != nil {
				return err
			}
			// The installer's hint names --skip-check, which this command does not have.
			return ui.Hint(errors.New(err.Error()), "mend what the check of the "+svc.Name+
				" says above, and run the same command again")
		},
		do: func(ctx context.Context) error {
			if isNew {
				in.state.Services = append(in.state.Services, svc.Name)
			}
			if err := in.state.save(); err != nil {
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
			if err := in.state.forget(svc); err != nil {
				return err
			}
			return in.state.deleteIfEmpty()
		},
	}, nil
}

func (in *installer) planProxy(ctx context.Context) error {
	if in.proxy.inPod {
		in.say("The proxy's static pod stays as it is.")
		return nil
	}
	listen, err := install.Proxy().Setting("listen")
	if err != nil {
		return err
	}
	if !slices.Contains([]string{"", proxyAddress, "0.0.0.0:7445", "[::]:7445", ":7445"}, listen) {
		return ui.Hint(fmt.Errorf("%s has the proxy listen at %s, and kubeadm's nodes need it at %s",
			install.Proxy().SettingsFile, listen, proxyAddress),
			"run `twok service remove proxy --purge` first")
	}
	servers, err := readAPIServers(ctx, in.api, in.node)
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
			"cert": in.node.cert, "key": in.node.key, "ca": in.node.ca, "server-name": proxyServer.Name,
		}})
	in.add(s)
	return err
}

func (in *installer) planClients(context.Context) error {
	for _, c := range in.clients {
		if c.server != proxyServer || c.route == direct {
			in.add(in.clientStep(c))
		}
	}
	if config := in.cluster.kubeProxy; config != nil && config.server.isProxy() &&
		in.kubeProxy == direct {
		in.add(step{what: "restart kube-proxy, so that it uses the proxy; Services keep working",
			do: func(ctx context.Context) error {
				return moveKubeProxy(ctx, in.api, in.node.name, proxyServer, in.Wait, in.Log)
			}})
	}
	return nil
}

func (in *installer) clientStep(c clientFacts) step {
	moved := false
	return step{
		what: fmt.Sprintf("let %s name the proxy, and restart %s; %s",
			c.kubeconfig, c.program, c.restartEffect()),
		do: func(ctx context.Context) error {
			err := await(ctx, in.Wait, in.Log, c.kubeconfig+" to work through the proxy",
				func() error { return through(c.kubeconfig, proxyServer).ready(ctx) })
			if err != nil {
				return err
			}
			if !c.server.isProxy() {
				in.state.Kubeconfigs[c.kubeconfig] = c.server
			}
			if err := in.state.save(); err != nil {
				return err
			}
			moved = true
			return c.move(ctx, proxyServer, in.Wait, in.Log)
		},
		undo: func(ctx context.Context) error {
			if !moved || c.server.isProxy() {
				return nil
			}
			if err := c.move(ctx, c.server, max(in.Wait, restartTimeout), in.Log); err != nil {
				return err
			}
			delete(in.state.Kubeconfigs, c.kubeconfig)
			return in.state.save()
		},
	}
}

// planGuard installs the agent or the leader, and removes the other one.
func (in *installer) planGuard(ctx context.Context) error {
	switch {
	case !in.node.isControlPlane():
		return nil
	case in.node.etcd == nil:
		in.say("No member of etcd runs here, so this node gets no agent, and uses no arbiter.")
		in.say("Beside each of two members, run `twok service install agent --join`; " +
			"beside more, `twok service install leader`.")
		return in.etcdErr
	case in.hasOtherAgent():
		in.say("This member of etcd has an agent already, which stays as it is.")
		return nil
	case in.agent.inPod:
		in.say("etcd.yaml has twok's patches, which stay as they are.")
		return nil
	case in.etcdErr != nil && in.agent.hasUnit: // the member may be out, and needs its agent to rejoin
		in.add(step{what: "start " + install.Agent().UnitName() + " unless it runs",
			do: func(ctx context.Context) error {
				return systemd.Start(ctx, in.Log, install.Agent().UnitName())
			}})
		in.say("The agent's settings were not changed: %v.", in.etcdErr)
		return nil
	case in.etcdErr != nil:
		return ui.Hint(in.etcdErr, "mend etcd first; if its member has to rejoin, run `twok service "+
			"install agent --arbiter URL --data-dir "+in.node.etcd.dataDir+" --skip-check`")
	}
	switch decideGuard(in.voters, in.presentGuard()) {
	case agentGuard:
		return in.planAgent(ctx)
	case leaderGuard:
		return in.planLeader(ctx)
	}
	in.say("etcd has one member. Run this again when a second control-plane node has joined.")
	return nil
}

func (in *installer) planAgent(ctx context.Context) error {
	s, err := in.serviceStep(ctx, install.Agent(), "beside this member of a pair; etcd keeps running",
		install.Options{Settings: in.Agent, Required: []string{"arbiter"}, JoinToken: in.JoinToken,
			Values: map[string]string{"data-dir": in.node.etcd.dataDir},
			// Under a kubelet, and with kubeadm's corruption check, etcd's start takes many seconds.
			Defaults: map[string]string{"takeover": "live"},
			// The check refuses a member that is alone, whose agent is installed already.
			SkipCheck: in.voters < 2})
	if errors.As(err, new(install.MissingSetting)) {
		return ui.Hint(ui.UsageError("etcd has two members, so this node needs --arbiter or --join"),
			"`twok service install arbiter` starts a store at a third place, and prints its join token")
	}
	in.add(s)
	in.planRetirement(install.Leader(), in.leader)
	return err
}

func (in *installer) planLeader(ctx context.Context) error {
	if in.leader.inPod {
		in.say("The static pod of twok leader stays as it is.")
	} else {
		values := map[string]string{"data-dir": in.node.etcd.dataDir}
		if strings.EqualFold(in.Witness, in.node.name) {
			values["weight"] = "-1"
		}
		s, err := in.serviceStep(ctx, install.Leader(), fmt.Sprintf("beside %d voters", in.voters),
			install.Options{Settings: in.Leader, Values: values})
		if err != nil {
			return err
		}
		in.add(s)
	}
	in.planRetirement(install.Agent(), in.agent)
	return nil
}

// planRetirement removes the service for the other number of members. Its settings stay, for the
// way back.
func (in *installer) planRetirement(svc install.Service, f serviceFacts) {
	if !f.hasUnit {
		return
	}
	o := install.RemoveOptions{Log: in.Log}
	in.add(step{
		what:  fmt.Sprintf("remove %s, which is not for %d voters", svc.UnitName(), in.voters),
		check: func(ctx context.Context) error { return svc.PrintRemove(ctx, o, io.Discard) },
		do:    func(ctx context.Context) error { return svc.Remove(ctx, o) },
		final: true,
	})
}

func (in *installer) planPublisher(ctx context.Context) error {
	wanted := in.Endpoints || in.state.Endpoints != endpointsOff || len(in.cluster.publishing()) > 0
	switch {
	case !wanted || !in.node.isControlPlane():
		return nil
	case in.NoEndpoints:
		in.planNoPublisher()
		return nil
	case in.publisher.inPod:
		in.say("The DaemonSet twok-endpoints stays as it is.")
		return nil
	case in.publisher.hasUnit && !in.state.owns(install.Endpoints()):
		in.say("%s was installed by hand, and stays as it is.", install.Endpoints().UnitName())
		return nil
	case len(in.cluster.controlPlane()) < 2 && in.state.Endpoints == endpointsOff:
		return ui.Hint(ui.UsageError("--endpoints needs two control-plane nodes, and there is one"),
			"leave it out until the second one has joined")
	}
	cfg, err := in.publisherConfig()
	if err != nil {
		return err
	}
	values := map[string]string{
		"node": cfg.Node, "address": cfg.Address.String(), "kubeconfig": cfg.Kubeconfig,
		"server": proxyServer.URL, "zones": strings.Join(cfg.Zones, ","),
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
	if in.state.Endpoints != endpointsOn || !in.node.hasFlag() {
		in.add(step{what: "have the watcher restart this apiserver with " + reconcilerFlag +
			", when all nodes are ready for that; " + apiserverRestartEffect,
			do: func(context.Context) error {
				in.state.Endpoints = endpointsPublishing
				return in.state.save()
			}})
	}
	s.final = true // without the agent, a failover that begins now would not end
	in.add(s)
	return nil
}

// planNoPublisher takes the steps of Remove that concern --endpoints.
func (in *installer) planNoPublisher() {
	if in.state.Endpoints == endpointsOff {
		if in.publisher.isPresent() {
			in.say("The publisher was set up by hand, and stays: docs/endpoints.md says how to remove it.")
		}
		return
	}
	// The other watchers must not set the flag again, and the last node must know that it is the last.
	in.add(step{what: "report that this node does without a publisher", final: true,
		do: func(ctx context.Context) error {
			own := summaryOf(in.cluster.own)
			if !own.hasProxy {
				return nil
			}
			own.report.Endpoints = endpointsOff
			return writeReport(ctx, in.api, in.cluster.own, &own.report)
		}})
	r := &remover{RemoveOptions: RemoveOptions{Wait: in.Wait, Log: in.Log}, facts: in.facts,
		api: in.api, hasAPI: true}
	r.planSteps(decideSwitchOff(in.state.Endpoints, in.node.hasFlag()))
	in.steps = append(in.steps, r.steps...)
	in.next = append(in.next, r.next...)
	others := slices.DeleteFunc(in.cluster.publishing(),
		func(name string) bool { return name == in.node.name })
	if len(others) > 0 {
		in.say("Run the same command on %s. Until then, one without --no-endpoints turns the "+
			"publisher on again here.", listNames(others))
	}
}

// publisherConfig leads to the node's own apiserver, and not through the proxy.
func (in *installer) publisherConfig() (cfg endpoints.Config, err error) {
	address, err := netip.ParseAddrPort(in.node.apiserverAddress())
	if err != nil {
		return cfg, fmt.Errorf("--advertise-address in %s: %w", in.node.apiserver.path, err)
	}
	cfg = endpoints.Defaults()
	cfg.Node = in.node.name
	cfg.Address = address.Addr()
	cfg.Port = int(address.Port())
	cfg.Kubeconfig = adminKubeconfig
	cfg.Server = "https://" + address.String()
	cfg.Zones = in.cluster.zonesWithoutServer()
	return cfg, nil
}

func (in *installer) checkPublisher(ctx context.Context, cfg endpoints.Config) error {
	if _, err := editedManifest(in.node, true); err != nil {
		return ui.Hint(err, "leave out --endpoints, or follow docs/endpoints.md by hand")
	}
	lacking := in.cluster.names(func(n clusterNode) bool { return n.zone == "" })
	if len(lacking) > 0 && in.state.Endpoints == endpointsOff {
		return ui.Hint(errors.New("--endpoints needs each node's zone, and none is known of "+
			listNames(lacking)), "kubectl label node "+lacking[0]+" "+zoneLabel+"=ZONE")
	}
	if in.publisher.hasUnit {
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
	if !in.cluster.dnsIsCrowded() {
		return nil
	}
	in.add(step{what: "move a replica of CoreDNS to another node; the others answer meanwhile",
		final: true,
		do: func(ctx context.Context) error {
			c, err := readCluster(ctx, in.api, in.node)
			var pod *kube.Pod
			if err == nil {
				pod, err = spreadDNS(ctx, in.api, c)
			}
			switch {
			case err != nil:
				fmt.Fprintf(in.Log, "the watcher tries that again: %v\n", err)
			case pod != nil:
				fmt.Fprintln(in.Log, spreadText(pod))
			}
			return ctx.Err()
		}})
	return nil
}

// planWatcher comes last, because with its report the cluster begins to rely on this node's proxy.
func (in *installer) planWatcher(ctx context.Context) error {
	o := install.Options{SkipCheck: true}
	if in.node.isControlPlane() {
		o.Settings = in.Watcher
		if given := in.Watcher.Named("fence-command"); given != nil && given.IsSet() {
			in.fenceCommand = given.Text()
		}
	}
	if in.fenceCommand != "" {
		if err := nodeloss.CheckFenceCommand(in.fenceCommand); err != nil {
			return ui.Hint(ui.UsageError("%v", err),
				"give a program that takes a node's name, or an empty text: "+fencingPage)
		}
	}
	s, err := in.serviceStep(ctx, install.KubeadmWatcher(), "which repeats the checks, acts when a "+
		"node is lost, and moves kube-proxy to the proxy when every node has one", o)
	if in.watcher.hasUnit && !in.state.Applications {
		in.sayWhatIsNew()
	}
	start := s.do
	s.do = func(ctx context.Context) error {
		in.state.Applications = true
		return start(ctx)
	}
	s.final = true
	in.add(s)
	return err
}

func (in *installer) sayWhatIsNew() {
	in.say("New: when a control-plane node is lost, the watchers take its pods out of their Services.")
	in.say("After --evict-after they evict those that may run twice; --fence-command moves the rest.")
	in.say("They also keep CoreDNS on more than one node, and pods off a dead apiserver: %s.",
		lossPage)
}

func (in *installer) sayWhatIsLeft() {
	others := slices.DeleteFunc(in.cluster.withoutProxy(),
		func(name string) bool { return name == in.node.name })
	switch {
	case len(others) > 0:
		in.say("Run the same command on %s, unless you just have.", listNames(others))
	case !in.node.isControlPlane():
		in.say("Run the same command on each other node.")
	}
	if in.node.isControlPlane() {
		in.say("For a kubectl that fails over, give it --kubeconfig %s.", ProxyKubeconfig)
	}
	in.say("`twok kubeadm check --wait 5m` on a control-plane node shows when all is protected.")
}
