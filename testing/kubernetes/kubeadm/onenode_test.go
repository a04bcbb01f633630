package kubeadm

import (
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

// docs/tasks/grow-kubeadm.md as printed, beside a pod that writes to the API.
func TestFromOneNode(t *testing.T) {
	c := newMachines(t, currentRelease, false, false)
	printed := func(text string) string { return lab.ManualCommands(c, "tasks/grow-kubeadm.md", text) }
	c.initFirst(strings.Replace(string(c.configuration(currentRelease)),
		"controlPlaneEndpoint: api.example:6443\n", "", 1))
	c.startProbes()
	c.prepare()
	c.b.Run("apt install ./twok_*.deb")
	join := func() string {
		c.a.Run(strings.ReplaceAll(printed("upload-certs"), "192.0.2.2", c.net.Host("b")))
		c.a.Says("stat -c %a join.yaml", 0, "600")
		c.b.Put("/root/join.yaml", []byte(c.a.Run("cat join.yaml && rm join.yaml")), 0o600)
		return strings.Replace(printed("kubeadm join --config"), " &&", allowCgroupV1()+" &&", 1)
	}
	c.b.Says(join(), 1, "stable controlPlaneEndpoint") // the control
	c.a.Says("twok kubeadm install", 0, "cannot join without --control-plane-endpoint")
	c.a.Says("twok kubeadm install --control-plane-endpoint b.example", 1, "does not lead to")

	const processes = "pidof etcd kube-apiserver probe"
	before, since := c.a.Run(processes), time.Now()
	for i := range 3 {
		if i == 1 { // as if the second node never came
			c.a.Says("twok kubeadm remove", 0)
		}
		c.a.Says(lab.Pasting(c.joinToken, printed("--control-plane-endpoint")), 0, "not protected")
	}
	c.a.Says("twok kubeadm check", 1, "etcd has one member", "grow-kubeadm.md")
	c.a.Says("twok kubeadm install --control-plane-endpoint a.example", 1, "already has")
	c.step("the second node")
	c.b.Run(join())
	c.joined(c.b, true)
	c.b.Says(lab.Pasting(c.joinToken, printed("on the second node")), 0)
	c.a.Says(printed("check --wait"), 0)
	c.a.Run("export KUBECONFIG=/etc/kubernetes/admin.conf; " +
		strings.ReplaceAll(printed("taint node"), "NODE", "b"))
	c.Logf("FIGURE from one node to a protected pair in %v; longest gap of the pod: %v",
		time.Since(since).Round(time.Second), longestGap(c.acks(c.a, "probe"), since))
	if after := c.a.Run(processes); after != before {
		c.Errorf("%s was %q, and is %q", processes, before, after)
	}
	c.a.Says("kubeadm certs renew apiserver; "+
		"openssl x509 -noout -ext subjectAltName -in /etc/kubernetes/pki/apiserver.crt", 0, "api.example")
	c.recovers("after the join")
	hook := c.installWebhook()
	c.loseNode(c.a)
	hook.Await(t, "took-over", "b")
	hook.Await(t, "node-lost", "a")
	hook.Await(t, "node-back", "a")
	hook.Await(t, "protected", "b")
}

func (c *cluster) installWebhook() *lab.Webhook {
	listener, err := c.net.Listen("third", c.address(c.third, "8099"))
	c.must(err)
	hook := lab.NewWebhook(c, listener)
	for _, m := range c.controlPlane {
		m.Put("/root/url", []byte(hook.URL), 0o600)
		m.Says("twok kubeadm install --notify-url-file url --heartbeat-url-file url && rm url && "+
			"twok notify test", 0, "accepted")
		c.protected()
	}
	lab.Until(c, "a heartbeat", func() bool { return hook.Heartbeats.Load() > 0 })
	return hook
}
