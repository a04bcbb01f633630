package facts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"twok/internal/daemon"
	"twok/internal/install"
	"twok/internal/nodeloss"
	"twok/internal/watch"
)

// ControllerKubeconfig has the narrow role of the node-loss controller. The watcher writes it.
const ControllerKubeconfig = "/run/twok-kubeadm/node-loss.conf"

// readWatcherSettings reads those that the checks need.
func readWatcherSettings() (s nodeloss.Settings, preferPods string, err error) {
	read := func(flag string) string {
		value, readErr := install.KubeadmWatcher().Setting(flag)
		err = cmp.Or(err, readErr)
		return value
	}
	s = nodeloss.Defaults()
	s.Mode = cmp.Or(daemon.Mode(read("mode")), s.Mode)
	s.FenceCommand = read("fence-command")
	s.PowerOnCommand = read("power-on-command")
	if read("evict-after") == "never" {
		s.EvictAfter = nodeloss.Never
	}
	preferPods = cmp.Or(read("prefer-pods"), DefaultPreferPods)
	return s, preferPods, errors.Join(err, s.CheckCommands())
}

// checkAccess leaves a proxy that fails to its own check.
func (f *Facts) checkAccess(ctx context.Context) {
	if f.APIErr != nil || !f.State.Applications || f.Proxy.Problem != "" {
		return
	}
	narrow := Through(ControllerKubeconfig, ProxyServer)
	defer narrow.Close()
	f.AccessErr = nodeloss.CheckAccess(ctx, narrow.Client, f.Node.Name)
}

// ReadSteering asks the watcher, because the kernel may refuse its unit what it allows a shell. One
// that gives no answer fails its own check.
func (f *Facts) ReadSteering(ctx context.Context) {
	var st watch.Status
	_, health, err := install.KubeadmWatcher().Ask(ctx, "/health")
	if err != nil || json.Unmarshal(health, &st) != nil {
		return
	}
	for _, c := range st.Checks {
		if c.Name == watch.SteeringCheck {
			f.Steering = &c
		}
	}
}
