package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"k8s.io/apimachinery/pkg/util/validation"

	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/kubeadm"
	"twok/internal/kubeadm/change"
	"twok/internal/kubeadm/check"
	"twok/internal/kubeadm/facts"
	"twok/internal/kubeadm/watch"
	"twok/internal/nodeloss"
	"twok/internal/notify"
	"twok/internal/ui"
)

// kubeadmStepTimeout is what kubeadm itself gives a part of the control plane to come up.
const kubeadmStepTimeout = 4 * time.Minute

func kubeadmCommand() *cli.Command {
	return &cli.Command{
		Name: "kubeadm", Usage: "protect a kubeadm cluster, with one command on each node",
		Description: `Run these commands as root on each node. The order of the nodes does not matter.

   twok kubeadm install --join
   twok kubeadm check
   twok kubeadm remove

Only the two members of a pair need --join, which prompts for the join token printed by
"twok service install arbiter". To use another store, pass --arbiter and its credentials.`,
		Subcommands: []*cli.Command{
			kubeadmInstallCommand(), kubeadmCheckCommand(), kubeadmRemoveCommand(), kubeadmWatchCommand(),
			kubeadmBootCommand(),
		},
	}
}

func kubeadmInstallCommand() *cli.Command {
	o := &kubeadmInstallOptions{}
	o.Wait = kubeadmStepTimeout
	o.Agent = agentService().installOptions().Settings
	o.Leader = setting.Set{o.Agent.Named("weight")} // it means the same for both
	o.Watcher = watcherSettings(new(watch.Defaults()))
	for _, s := range o.Watcher {
		if s.Name != "prefer-pods" { // an empty selector means none, and not the default
			s.Removable()
		}
	}
	o.Watcher.Named("mode").Typed()                              // TWOK_MODE is the agent's
	o.Watcher = append(o.Watcher, o.Agent.Named(notify.URLFlag)) // one flag for both
	cmd := newCommand(o, &cli.Command{
		Name: "install", Usage: "protect this node, or restore protection after an upgrade",
		Description: `   twok kubeadm install --join          # a pair; prompts for the join token
   twok kubeadm install --arbiter s3://my-bucket/my-cluster
   twok kubeadm install --join --control-plane-endpoint api.example   # the only node so far
   twok kubeadm install --endpoints     # three or five control-plane nodes, with zones

Installs the proxy, and restarts the node's kubelet, controller manager and scheduler to use it.
kube-proxy is switched over once every node has the proxy. On a control-plane node, it also
installs the agent if etcd has two members, or "twok leader" if it has more. etcd is not
restarted and no write fails, unless you pass --restart-etcd or etcd 3.6 is running with outdated
voters (docs/limits.md#upgrades-to-etcd-36). Worker nodes ignore all flags except --mode, so you can
run the same command on every node.

The only control-plane node gets the agent if you pass --join or --arbiter.

When a control-plane node is declared lost, its pods are removed from their Services, and those
labeled twok/failover=stand-in get stand-ins on another node. StatefulSet pods and pods with volumes
are replaced only with --fence-command; see docs/applications.md.

The command runs all checks first, and rolls back its steps if one of them fails. It is safe to
interrupt and to run again; settings that you omit keep their values. Use "twok service install"
to change any other setting afterward.

` + arbiterAccessHelp + `
Exit codes:
0   the services are installed on this node
1   a check or a step failed, or any other error
2   usage error`,
	})
	cmd.Action = interruptible(cmd.Action) // cancelOnSignal leaves out any command named install
	return cmd
}

type kubeadmInstallOptions struct {
	kubeadm.InstallOptions
	join joinOptions
	kubeadmOutput
}

func (o *kubeadmInstallOptions) settings() (own setting.Set) {
	for _, s := range o.Agent {
		if strings.HasPrefix(s.Name, "arbiter") || s.Name == "claim-after" || s.Name == "insecure" ||
			s.Name == notify.HeartbeatFlag || strings.HasPrefix(s.Name, "backup") {
			own = append(own, s)
		}
	}
	return slices.Concat(own, o.join.settings(), setting.Set{
		o.Agent.Named("weight"),
		setting.Parsed(&o.Endpoint, "control-plane-endpoint", "`HOST` or HOST:PORT that leads to the "+
			"API servers, for a cluster that was created without one", parseEndpoint, strings.Clone).
			Typed(),
		setting.Parsed(&o.CertSAN, "cert-san", "`HOST` to add to the API server's certificate, such as "+
			"127.0.0.1 for Cilium", parseCertSAN, strings.Clone).Typed().Once("one name"),
		setting.Bool(&o.Endpoints, "endpoints",
			"also route pods to the API server in their zone; restarts each API server once").Typed(),
		setting.Bool(&o.NoEndpoints, "no-endpoints",
			"undo --endpoints; restarts this node's API server once").Typed(),
		setting.Bool(&o.RestartEtcd, "restart-etcd", "give etcd's manifest "+facts.JoinOnlyFlag+
			" now, and not at the next boot; restarts etcd if it lacks that flag").Typed(),
		setting.Parsed(&o.HealthHost, "health-address", "IP `ADDRESS` of the services' health ports, "+
			"which have no authentication; 0.0.0.0 lets Prometheus reach them", parseIP, strings.Clone).
			Default("unchanged, or 127.0.0.1").Typed(),
		setting.Text(&o.Witness, "witness", "`NAME` of the control-plane node at the third site, "+
			"which is the last choice as etcd leader and the first to adopt zones"),
	}, o.Watcher, o.kubeadmOutput.settings(&o.Wait))
}

// watcherSettings are those that install stores.
func watcherSettings(c *watch.Config) setting.Set {
	return append(lossSettings(&c.Loss),
		setting.Parsed(&c.PreferPods, "prefer-pods", "label `SELECTOR`, or none; when a pair is "+
			"partitioned, the site with the most matching pods takes over",
			facts.ParseSelector, strings.Clone).Once("one selector"))
}

func lossSettings(s *nodeloss.Settings) setting.Set {
	return setting.Set{
		setting.Choice(&s.Mode, "mode", "how the watcher handles a lost node: off, "+
			"observe (log what would be done) or enforce", daemon.Off, daemon.Observe, daemon.Enforce),
		setting.Parsed(&s.EvictAfter, "evict-after", "`TIME` from the loss of a control-plane node "+
			"until its pods labeled twok/failover=stand-in get stand-ins, or never",
			parseEvictAfter, formatEvictAfter),
		setting.Text(&s.FenceCommand, "fence-command", "absolute `PATH` of a program that fences a "+
			"lost node; it receives the node name, and exits with 0 once the node is powered off"),
		setting.Text(&s.PowerOnCommand, "power-on-command", "absolute `PATH` of a program that powers "+
			"on a fenced node after its pods have moved; it receives the node name"),
		setting.Duration(&s.FenceTimeout, "fence-timeout",
			"`TIME` after which the fence or power-on command is killed").
			Positive(),
	}
}

func parseEndpoint(text string) (string, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return parseOwnHost(text)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", errors.New("expected HOST or HOST:PORT, without a scheme")
	}
	host, err = parseOwnHost(host)
	return net.JoinHostPort(host, port), err
}

func parseIP(text string) (string, error) {
	if net.ParseIP(text) == nil {
		return "", errors.New("expected an IP address, without a port")
	}
	return text, nil
}

func parseCertSAN(text string) (string, error) {
	if net.ParseIP(text) == nil && len(validation.IsDNS1123Subdomain(text)) > 0 {
		return "", errors.New("expected an IP address or a host name in lower case, without a port")
	}
	return text, nil
}

func parseEvictAfter(text string) (time.Duration, error) {
	if text == "never" {
		return nodeloss.Never, nil
	}
	d, err := setting.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, errors.New("expected a duration such as 15s, or never")
	}
	return d, nil
}

func formatEvictAfter(d time.Duration) string {
	if d == nodeloss.Never {
		return "never"
	}
	return d.String()
}

func (o *kubeadmInstallOptions) run(c *cli.Context) error {
	if o.Endpoints && o.NoEndpoints {
		return ui.UsageError("pass either --endpoints or --no-endpoints")
	}
	o.JoinToken = o.join.source(c)
	o.Log = c.App.ErrWriter
	o.Print = o.planWriter(c)
	return o.show(c, "twok is installed on this node.", func() (kubeadm.Outcome, error) {
		return kubeadm.Install(c.Context, o.InstallOptions)
	})
}

// kubeadmOutput is what install and remove have in common.
type kubeadmOutput struct{ print, json bool }

func (o *kubeadmOutput) settings(wait *time.Duration) setting.Set {
	return setting.Set{
		setting.Bool(&o.print, "print", "show the plan without changing anything").Typed(),
		setting.Duration(wait, "wait", "maximum `TIME` to wait for each step").Positive(),
		setting.Bool(&o.json, "json", "print one JSON object {node, role, steps, next}"),
	}
}

// planWriter is nil unless the plan is only to be shown.
func (o *kubeadmOutput) planWriter(c *cli.Context) io.Writer {
	switch {
	case !o.print:
		return nil
	case o.json:
		return io.Discard // the JSON has the steps
	}
	return c.App.Writer
}

func (o *kubeadmOutput) show(c *cli.Context, done string, run func() (kubeadm.Outcome, error),
) error {
	if !o.print {
		if err := install.MayManage(c.Command.HelpName); err != nil {
			return ui.Hint(errors.New(err.Error()), "run it as root, on a node with systemd")
		}
	}
	outcome, err := run()
	switch {
	case err != nil:
		return err
	case o.json:
		return ui.PrintJSON(c.App.Writer, outcome)
	case o.print:
		return nil
	case outcome.KeptProxy:
		done = "twok is removed from this node, except for the proxy."
	}
	_, err = fmt.Fprintln(c.App.Writer, strings.Join(append([]string{done}, outcome.Next...), "\n"))
	return err
}

func kubeadmRemoveCommand() *cli.Command {
	o := &kubeadmRemoveOptions{}
	o.Wait = kubeadmStepTimeout
	return newCommand(o, &cli.Command{
		Name: "remove", Usage: "undo twok kubeadm install on this node",
		Description: `   twok kubeadm remove

Run this command on each node, in any order. It restores the kubeconfig files and the cluster
objects, restarts the components that use them, and removes the services with their settings and
secrets. etcd is not restarted. The command refuses while a member is out of the pair. It keeps the
proxy while something else, such as Cilium, points to it. It lists anything that it leaves in place,
and is safe to run again.

Exit codes:
0   everything that can be removed was removed
1   refused, or any other error
2   usage error`,
	})
}

type kubeadmRemoveOptions struct {
	kubeadm.RemoveOptions
	kubeadmOutput
}

func (o *kubeadmRemoveOptions) settings() setting.Set {
	return append(o.kubeadmOutput.settings(&o.Wait),
		setting.Bool(&o.Force, "yes", "remove twok even if the cluster needs it or does not respond").
			Typed())
}

func (o *kubeadmRemoveOptions) run(c *cli.Context) error {
	o.Log = c.App.ErrWriter
	o.Print = o.planWriter(c)
	return o.show(c, "twok is removed from this node.", func() (kubeadm.Outcome, error) {
		return kubeadm.Remove(c.Context, o.RemoveOptions)
	})
}

func kubeadmCheckCommand() *cli.Command {
	return newCommand(&kubeadmCheckOptions{}, &cli.Command{
		Name: "check", Usage: "check whether this node and the cluster are protected",
		Description: `   twok kubeadm check
   twok kubeadm check --wait 5m     # after an installation, a reboot or an upgrade
   twok kubeadm check --may-stop b  # is it safe to shut down node b?

Inspects open connections to find clients that bypass the proxy, and prints a fix for each failed
check. On a control-plane node, it also shows what the other nodes report. It changes nothing.

Exit codes:
0   no check failed; there may be warnings
1   a check failed, or any other error
2   usage error`,
	})
}

type kubeadmCheckOptions struct {
	check.Options
	json bool
}

func (o *kubeadmCheckOptions) settings() setting.Set {
	return setting.Set{
		setting.Duration(&o.Wait, "wait", "`TIME` to wait until no check fails"),
		setting.Parsed(&o.MayStop, "may-stop", "also fail if a workload has all its ready replicas on "+
			"this `NODE`, or another node is down", parseNodeName, strings.Clone).Typed().Once("one node"),
		setting.Bool(&o.json, "json", kubeadmReportUsage),
	}
}

// parseNodeName keeps a script with an empty variable from getting a yes.
func parseNodeName(text string) (string, error) {
	if strings.TrimSpace(text) == "" {
		return "", errors.New("expected the name of a node")
	}
	return strings.TrimSpace(text), nil
}

const kubeadmReportUsage = "print one JSON object " +
	"{ok, node, role, checks: [{name, state, detail, remedy}]}"

func (o *kubeadmCheckOptions) run(c *cli.Context) error {
	report, err := check.Run(c.Context, o.Options, c.App.ErrWriter)
	if err != nil {
		return err
	}
	return o.show(c, report)
}

func (o *kubeadmCheckOptions) show(c *cli.Context, report check.Report) error {
	if o.json {
		return cmp.Or(ui.PrintJSON(c.App.Writer, report), report.Err())
	}
	return cmp.Or(report.Show(c.App.Writer), report.Err())
}

func kubeadmBootCommand() *cli.Command {
	return newCommand(&kubeadmBootOptions{}, &cli.Command{
		Name: "before-kubelet", Usage: "keep etcd from founding a cluster on an empty disk",
		Description: `The watcher's unit runs this command during a boot. On a node with the
agent, it adds --initial-cluster-state=existing to etcd's manifest, if --initial-cluster lists no
other member. It does nothing while the kubelet or etcd is running, because etcd would be restarted.

Exit codes:
0   the manifest was changed, or there was nothing to do
1   the manifest cannot be changed, or any other error
2   usage error`,
	})
}

type kubeadmBootOptions struct{}

func (*kubeadmBootOptions) settings() setting.Set { return nil }

func (*kubeadmBootOptions) run(c *cli.Context) error {
	changed, err := change.BeforeKubelet()
	if changed && err == nil {
		_, err = fmt.Fprintln(c.App.Writer, "added", facts.JoinOnlyFlag, "to", facts.EtcdManifest)
	}
	return err
}

const kubeadmWatchUsage = "run the watcher, which twok kubeadm install sets up on each node"

func kubeadmWatchCommand() *cli.Command {
	type config = watch.Config
	return daemon.Command[config, check.Report]{
		Defaults: watch.Defaults,
		Settings: func(c *config) setting.Set {
			return append(setting.Set{setting.Duration(&c.Interval, "interval",
				"`TIME` between rounds of checks; at least 0.1s per node").Positive(),
				notifyURLSetting(&c.NotifyURLFile)},
				watcherSettings(c)...)
		},
		New: func(_ context.Context, cfg config, p daemon.Process,
		) (daemon.Daemon[config, check.Report], error) {
			daemon.TuneRuntime(true)
			return watch.New(cfg, p.Log), nil
		},
		Tasks: []daemon.Task[config]{{Name: "check", Usage: "the same as twok kubeadm check",
			Run: func(ctx context.Context, _ config, p daemon.Process) (daemon.Report, error) {
				return check.Run(ctx, check.Options{}, p.Stderr)
			}}},
		JSONUsage: "with --check: " + kubeadmReportUsage,
	}.Bind(&cli.Command{
		Name: "watch", Usage: kubeadmWatchUsage,
		Description: `   twok kubeadm watch --health-listen :7383

The watcher runs the checks periodically, and reports the results at /health and /metrics and in
an annotation on its Node. It keeps kube-proxy pointed at the proxy as long as every node has
one, even after "kubeadm upgrade". If twok was installed with --endpoints, it restarts the API
server once, when all nodes are ready for that. When a control-plane node is declared lost, it
starts stand-ins for its labeled pods and can fence the node; see docs/applications.md.

Exit codes:
0   stopped by a signal
1   any other error
2   usage error`,
	})
}
