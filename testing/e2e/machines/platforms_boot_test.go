package machines

import (
	"strings"
	"testing"

	"twok/internal/install/systemd"
)

// The watcher's unit changes etcd's manifest before the kubelet reads it, and never afterwards.
// The kubelet and the agent are stand-ins.
func TestPlatformManifestAtBoot(t *testing.T) {
	if !alone(t, etcdTools) {
		return
	}
	w := newWorld(t)
	const manifest, flag = "/etc/kubernetes/manifests/etcd.yaml", "--initial-cluster-state=existing"
	const founds = "spec:\n  containers:\n  - command:\n    - etcd\n    - --initial-cluster=a=https://a:2380\n"
	watcher, err := systemd.Shipped("systemd/twok-kubeadm.service", "/usr/bin/twok")
	w.must(err)
	for path, text := range map[string]string{
		manifest:                founds,
		"/etc/twok/kubeadm.env": "TWOK_KUBEADM_HEALTH_LISTEN=127.0.0.1:7383\n",
		"/etc/systemd/system/twok-kubeadm.service": watcher.String(),
		"/etc/systemd/system/kubelet.service": "[Service]\nType=exec\nExecStartPre=cp " + manifest + " /run/seen\n" +
			"ExecStart=@sleep kubelet 1d\n[Install]\nWantedBy=multi-user.target\n",
	} {
		w.a.Put(path, []byte(text), 0o644)
	}
	expect := func(when, command string, want bool) {
		t.Helper()
		if out := w.a.Run(command); strings.Contains(out, flag) != want {
			t.Errorf("%s:\n%s\n%s", when, out, w.a.Run("journalctl -o cat -u twok-kubeadm"))
		}
	}
	expect("without an agent", "systemctl enable --now kubelet twok-kubeadm; cat "+manifest, false)
	w.a.Put("/etc/systemd/system/twok-agent.service", []byte("[Service]\nExecStart=sleep 1d\n"), 0o644)
	expect("beside a kubelet", "systemctl restart twok-kubeadm; cat "+manifest, false)
	w.a.Run("sync")
	w.a.PowerOff()
	w.a.PowerOn()
	w.a.Eventually("systemctl is-active kubelet")
	expect("after a boot", "cat /run/seen", true)
}
