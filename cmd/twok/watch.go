package main

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	"twok/internal/kubeadm/check"
	"twok/internal/ui"
	"twok/internal/watch"
)

func watchCommand() *cli.Command {
	type config = watch.Config
	return daemon.Command[config, watch.Status]{
		Defaults: watch.Defaults,
		Settings: watchSettings,
		New: func(_ context.Context, cfg config, p daemon.Process,
		) (daemon.Daemon[config, watch.Status], error) {
			daemon.TuneRuntime(true)
			return watch.New(cfg, p.Log)
		},
		Tasks: []daemon.Task[config]{
			{Name: "check", Usage: "run this node's checks once, and exit", Run: watch.CheckNode},
			{Name: "remove", Run: watch.Remove,
				Usage: "delete the stand-ins, annotations and taints of watchers that have stopped"},
		},
		JSONUsage: "with --check or --remove: print one JSON object",
	}.Bind(&cli.Command{
		Name: "watch", Usage: "keep applications working when a node of any cluster is lost",
		Description: `   twok watch --health-listen :7383      # on a worker
   twok watch --health-listen :7383 --apiserver 127.0.0.1:6443 --endpoints https://127.0.0.1:2379 \
      --client-cert client.crt --client-key client.key --client-ca ca.crt
   twok watch --remove --kubeconfig ~/.kube/config

The Helm chart runs this on each node, alongside "twok proxy"; see docs/watcher.md. On a kubeadm
cluster, use "twok kubeadm install" instead.

The watcher moves pods' connections off a dead API server. When a control-plane node is declared
lost, it removes that node's pods from their Services, starts stand-ins for labeled ones, and can
fence the node; see docs/applications.md. "twok check" asks the watchers at --health-listen.

Exit codes:
0   stopped by a signal; with --check, no check failed; with --remove, nothing is left
1   any other error; with --check, a check failed
2   usage error`,
	})
}

func watchSettings(c *watch.Config) setting.Set {
	return slices.Concat(lossSettings(&c.Loss), setting.Set{
		notifyURLSetting(&c.NotifyURLFile),
		setting.Duration(&c.Interval, "interval", "`TIME` between rounds of checks").Positive(),
		setting.Text(&c.Node, "node", "`NAME` of this machine's Node object").
			Default("the host name").AtStart(),
		setting.Text(&c.Kubeconfig, "kubeconfig", "kubeconfig `FILE` with the credentials").
			Default("the same as kubectl, otherwise the pod's service account").AtStart(),
		setting.Text(&c.Server, "server", "`URL` of this node's twok proxy"),
		setting.Text(&c.ServerName, "server-name", "`NAME` expected in the API servers' certificates"),
		setting.Text(&c.ProxyHealth, "proxy-health", "`HOST:PORT` of that proxy's --health-listen"),
		setting.Parsed(&c.APIServer, "apiserver", "`IP:PORT` of a control-plane node's own API server",
			parseAPIServer, formatAPIServer).Default("none, as on a worker"),
		endpointsSetting(&c.Etcd, "comma-separated client `URL`s of etcd, on a control-plane node"),
	}, credentialSettings(&c.Etcd), setting.Set{
		setting.Text(&c.CgroupRoot, "cgroup-root", "`DIR` where the node's cgroups are mounted"),
		setting.List(&c.NetworkDirs, "netns-dirs",
			"`LIST` of directories with the network namespaces of pods"),
		setting.List(&c.RuntimeSockets, "runtime-sockets",
			"`LIST` of CRI sockets, which are asked to detect a stalled node"),
		setting.List(&c.RuntimeFiles, "runtime-files",
			"`LIST` of files on the container runtime's disk, which are read to detect a stalled node"),
		setting.Text(&c.DiskDir, "disk-dir",
			"`DIR` on the node's disk, which is written to detect a stalled node"),
		setting.Text(&c.RunDir, "run-dir", "`DIR` for state that a reboot must delete").AtStart(),
	})
}

func parseAPIServer(text string) (netip.AddrPort, error) {
	address, err := netip.ParseAddrPort(text)
	if text != "" && (err != nil || address.Port() == 0) {
		return address, errors.New("expected an IP address and a port, such as 127.0.0.1:6443")
	}
	return address, nil
}

func formatAPIServer(address netip.AddrPort) string {
	if !address.IsValid() {
		return ""
	}
	return address.String()
}

func checkCommand() *cli.Command {
	return newCommand(&clusterCheckOptions{port: 7383}, &cli.Command{
		Name: "check", Usage: "check a Kubernetes cluster whose nodes run twok watch",
		Description: `   twok check
   twok check --wait 5m      # after an installation, a reboot or an upgrade
   twok check --may-stop b   # is it safe to shut down node b?

Run this on any machine with an administrator's kubeconfig. It asks each node's watcher through the
API server, reports what would not survive the loss of a node, and prints a fix for each failed
check. It changes nothing. After "twok kubeadm install", use "twok kubeadm check" instead.

Exit codes:
0   no check failed; there may be warnings
1   a check failed, or any other error
2   usage error`,
	})
}

type clusterCheckOptions struct {
	kubeadmCheckOptions
	kubeconfig string
	port       int
}

func (o *clusterCheckOptions) settings() setting.Set {
	return append(o.kubeadmCheckOptions.settings(),
		setting.Text(&o.kubeconfig, "kubeconfig", "kubeconfig `FILE`").Default("the same as kubectl"),
		setting.Int(&o.port, "watcher-port", "`PORT` of the watchers' --health-listen"))
}

func (o *clusterCheckOptions) run(c *cli.Context) error {
	if o.port < 1 || o.port > 65535 {
		return ui.UsageError("--watcher-port: expected a number from 1 to 65535")
	}
	report, err := check.RunRemote(c.Context,
		check.RemoteOptions{Options: o.Options, Kubeconfig: o.kubeconfig, Port: o.port}, c.App.ErrWriter)
	if err != nil {
		return err
	}
	return o.show(c, report)
}
