package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/kubeadm"
	"twok/internal/kubeadm/check"
	"twok/internal/kubeadm/facts"
	"twok/internal/kubeadm/watch"
	"twok/internal/nodeloss"
	"twok/internal/ui"
)

// kubeadmStepTimeout is what kubeadm itself gives a part of the control plane to come up.
const kubeadmStepTimeout = 4 * time.Minute

func kubeadmCommand() *cli.Command {
	return &cli.Command{
		Name: "kubeadm", Usage: "protect a kubeadm cluster, with one command on each node",
		Description: `As root, on each node and in any order:

   twok kubeadm install --join
   twok kubeadm check
   twok kubeadm remove

Only the two members of a pair need --join, which asks for the join token that "twok service install
arbiter" has printed. For another store, give --arbiter and its credentials.`,
		Subcommands: []*cli.Command{
			kubeadmInstallCommand(), kubeadmCheckCommand(), kubeadmRemoveCommand(), kubeadmWatchCommand(),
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
		s.Removable()
	}
	o.Watcher.Named("mode").Typed() // TWOK_MODE is the agent's
	cmd := newCommand(o, &cli.Command{
		Name: "install", Usage: "protect this node, or mend what an upgrade has undone",
		Description: `   twok kubeadm install --join          # two; asks for the arbiter's join token
   twok kubeadm install --arbiter s3://my-bucket/my-cluster
   twok kubeadm install --endpoints     # three or five control-plane nodes, with zones

Each node gets the proxy, and its kubelet, controller manager and scheduler are restarted to use it.
kube-proxy follows when every node has it. A control-plane node also gets the agent if etcd has two
members, or twok leader if it has more. etcd is not restarted, and no write fails, unless etcd 3.6
runs with outdated voters (docs/limits.md#upgrades-to-etcd-36). A worker ignores all flags but
--mode, so all nodes can run the same command.

When a control-plane node is lost, its pods leave their Services, and those that may run twice move.
StatefulSets and pods with volumes move only with --fence-command: docs/applications.md.

It checks everything first, and takes its steps back if one does not come up. It can be interrupted
and repeated, and settings that are not given again stay. An https arbiter gets
/etc/twok/arbiter-ca.crt and /etc/twok/arbiter-token, if they exist. "twok service install" changes
any other setting afterwards.

Exit codes:
0   this node has its services
1   a check refused, a step failed, or any other error
2   wrong usage`,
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
		if strings.HasPrefix(s.Name, "arbiter") || s.Name == "claim-after" {
			own = append(own, s)
		}
	}
	return slices.Concat(own, o.join.settings(), setting.Set{
		o.Agent.Named("weight"),
		setting.Bool(&o.Endpoints, "endpoints",
			"also send pods to the apiserver of their zone; each apiserver restarts once").Typed(),
		setting.Bool(&o.NoEndpoints, "no-endpoints",
			"take --endpoints back; this apiserver restarts once").Typed(),
		setting.Text(&o.Witness, "witness", "`NAME` of the control-plane node at the third site, "+
			"which leads last and adopts zones first"),
	}, o.Watcher, o.kubeadmOutput.settings(&o.Wait))
}

// watcherSettings are those that install stores.
func watcherSettings(c *watch.Config) setting.Set {
	s := &c.Loss
	return setting.Set{
		setting.Choice(&s.Mode, "mode", "what the watcher does about a lost node: off, observe (log "+
			"what would be done) or enforce", daemon.Off, daemon.Observe, daemon.Enforce),
		setting.Parsed(&s.EvictAfter, "evict-after", "`TIME` from the loss of a control-plane node "+
			"until its pods that may run twice are replaced, or never",
			parseEvictAfter, formatEvictAfter),
		setting.Text(&s.FenceCommand, "fence-command", "absolute `PATH` of a program that is given "+
			"the name of a lost node, and exits with 0 when that node is off"),
		setting.Text(&s.PowerOnCommand, "power-on-command", "absolute `PATH` of a program that is "+
			"given the name of a fenced node when its pods have moved, and switches it on"),
		setting.Duration(&s.FenceTimeout, "fence-timeout", "`TIME` after which either program is killed").
			Positive(),
		setting.Parsed(&c.PreferPods, "prefer-pods", "label `SELECTOR`, such as role=primary; the site "+
			"with most of these pods wins a partition of a pair", facts.ParseSelector, strings.Clone).
			Once("one selector"),
	}
}

func parseEvictAfter(text string) (time.Duration, error) {
	if text == "never" {
		return nodeloss.Never, nil
	}
	d, err := setting.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, errors.New("give a time such as 15s, or never")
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
		return ui.UsageError("give either --endpoints or --no-endpoints")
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
		setting.Bool(&o.print, "print", "show the plan, and change nothing").Typed(),
		setting.Duration(wait, "wait", "`TIME` that each step has to come up").Positive(),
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
	}
	_, err = fmt.Fprintln(c.App.Writer, strings.Join(append([]string{done}, outcome.Next...), "\n"))
	return err
}

func kubeadmRemoveCommand() *cli.Command {
	o := &kubeadmRemoveOptions{}
	o.Wait = kubeadmStepTimeout
	return newCommand(o, &cli.Command{
		Name: "remove", Usage: "take back what twok kubeadm install did on this node",
		Description: `   twok kubeadm remove

Run it on each node, in any order. It restores the kubeconfigs and the cluster's objects, restarts
their clients, and removes the services with their settings and secrets. etcd is not restarted. It
refuses while a member of the pair is out. It can be repeated, and names what stays.

Exit codes:
0   nothing is left that it can remove
1   refused, or any other error
2   wrong usage`,
	})
}

type kubeadmRemoveOptions struct {
	kubeadm.RemoveOptions
	kubeadmOutput
}

func (o *kubeadmRemoveOptions) settings() setting.Set {
	return append(o.kubeadmOutput.settings(&o.Wait),
		setting.Bool(&o.Force, "yes", "remove it even if the cluster needs it now, or does not answer").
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
		Name: "check", Usage: "say what is protected, on this node and in the cluster",
		Description: `   twok kubeadm check
   twok kubeadm check --wait 5m     # after the installation, a reboot or an upgrade
   twok kubeadm check --may-stop b  # may the node b go down now?

It finds who bypasses the proxy by the connections that are open, and says for each failed check
what mends it. A control-plane node also shows what the other nodes report. It changes nothing.

Exit codes:
0   no check fails; there may be warnings
1   a check fails, or any other error
2   wrong usage`,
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
		return "", errors.New("give the name of a node")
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
	if o.json {
		return cmp.Or(ui.PrintJSON(c.App.Writer, report), report.Err())
	}
	return cmp.Or(report.Show(c.App.Writer), report.Err())
}

func kubeadmWatchCommand() *cli.Command {
	type config = watch.Config
	return daemon.Command[config, check.Report]{
		Defaults: watch.Defaults,
		Settings: func(c *config) setting.Set {
			return append(setting.Set{setting.Duration(&c.Interval, "interval",
				"`TIME` between two rounds; at least 0.1s for each node").Positive()},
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
		Name: "watch", Usage: "the service that twok kubeadm install leaves on each node",
		Description: `   twok kubeadm watch --health-listen :7383

It repeats the checks for /health and /metrics, and reports them in an annotation of its Node. It
lets kube-proxy use the proxy while every node has one, also after kubeadm upgrade. With --endpoints
it restarts the apiserver once, when all nodes are ready for that. When a control-plane node is
lost, it keeps applications working: docs/applications.md.

Exit codes:
0   stopped by a signal
1   any other error
2   wrong usage`,
	})
}
