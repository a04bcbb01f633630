package kubeadm

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

// A cluster as Kubespray's roles make it, with what Calico's operator does to one. Neither program
// runs here: the files, commands and objects follow their source.
func TestKubespray(t *testing.T) {
	c := newMachines(t, currentRelease, false, true)
	c.startHostEtcd()
	etcd := fmt.Sprintf(kubesprayCluster, c.address(c.a, "2379"), c.address(c.b, "2379"))
	c.initPair(strings.NewReplacer("imageRepository:", etcd+"imageRepository:",
		"extraArgs:", "extraArgs:\n  - {name: endpoint-reconciler-type, value: lease}").
		Replace(string(c.configuration(currentRelease))))
	for _, m := range c.members {
		m.Run(kubesprayNode)
	}
	c.prepare()
	before := c.snapshot()

	c.step("twok kubeadm install")
	c.a.Says("twok kubeadm install", 2, "--join")
	c.a.Says(c.installCommand(), 0, "twok-agent.service runs")
	c.a.Says("cat /etc/twok/agent.env", 0, "TWOK_CLAIM_AFTER=3s", "TWOK_TAKEOVER=live")
	c.a.Eventually("twok kubeadm check | grep 'etcd *FAILED .*not armed'") // b has no agent yet
	c.b.Says(c.installCommand(), 0)
	c.protected()
	c.a.Says("twok status; cat /etc/twok/proxy.env", 0, "If its site is lost", "/etc/kubernetes/ssl/ca.crt")

	c.playbookRewritesKubeProxy()
	c.calicoBootstrapsItself()
	c.publisherOnAndOff()
	c.step("b loses its power")
	if gap := c.observe("slow timers", c.others(c.b), outageWindow, func() { c.lose(c.b) }); gap >= outageWindow {
		c.Fatal("a pod or kubectl has not worked again")
	}
	c.heal()
	c.b.PowerOn()
	c.recovers("after the boot of b")
	c.calicoTurnsKubeProxyOff()
	for _, m := range c.members {
		m.Says(page(c, "twok kubeadm remove"), 0)
	}
	c.expectSnapshot(strings.Replace(before, "server: https://api.example:6443",
		`server: https://127.0.0.1:6443\n    tls-server-name: kubernetes`, 1))
}

const kubesprayCluster = `etcd:
  external:
    endpoints: ["https://%s", "https://%s"]
    caFile: /etc/ssl/etcd/ca.crt
    certFile: /etc/ssl/etcd/node.crt
    keyFile: /etc/ssl/etcd/node.key
`

const kubesprayNode = `useradd --system kube
chown kube /etc/kubernetes /etc/kubernetes/manifests /etc/kubernetes/manifests/kube-apiserver.yaml
ln -s pki /etc/kubernetes/ssl
sed 's#/pki/#/ssl/#' /var/lib/kubelet/config.yaml >/etc/kubernetes/kubelet-config.yaml
sed -i 's#/var/lib/kubelet/config.yaml#/etc/kubernetes/kubelet-config.yaml#' \
	/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf
systemctl daemon-reload
systemctl restart kubelet`

const hostEtcdSettings = `ETCD_NAME=etcd-%[1]s
ETCD_DATA_DIR=/var/lib/etcd
ETCD_ADVERTISE_CLIENT_URLS=https://%[2]s:2379
ETCD_LISTEN_CLIENT_URLS=https://%[2]s:2379,https://127.0.0.1:2379
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://%[2]s:2380
ETCD_LISTEN_PEER_URLS=https://%[2]s:2380
ETCD_INITIAL_CLUSTER=etcd-a=https://%[3]s:2380,etcd-b=https://%[4]s:2380
ETCD_ELECTION_TIMEOUT=5000
ETCD_HEARTBEAT_INTERVAL=250
ETCD_CLIENT_CERT_AUTH=true
ETCD_TRUSTED_CA_FILE=/etc/ssl/etcd/ca.crt
ETCD_CERT_FILE=/etc/ssl/etcd/member.crt
ETCD_KEY_FILE=/etc/ssl/etcd/member.key
ETCD_PEER_CLIENT_CERT_AUTH=true
ETCD_PEER_TRUSTED_CA_FILE=/etc/ssl/etcd/ca.crt
ETCD_PEER_CERT_FILE=/etc/ssl/etcd/member.crt
ETCD_PEER_KEY_FILE=/etc/ssl/etcd/member.key
`

const hostEtcdUnit = `[Unit]
After=network.target
[Service]
Type=notify
EnvironmentFile=/etc/etcd.env
ExecStart=/usr/local/bin/etcd
NotifyAccess=all
Restart=always
RestartSec=10s
[Install]
WantedBy=multi-user.target
`

func (c *cluster) startHostEtcd() {
	program, err := os.ReadFile(lab.Binary(c.TB, "3.6"))
	c.must(err)
	ca := lab.NewCA("etcd-ca")
	a, b := c.net.Host("a"), c.net.Host("b")
	for _, m := range []*lab.Machine{c.a, c.b} {
		for name, certificate := range map[string]lab.Certificate{"ca": ca,
			"member": ca.Issue("etcd-member", lab.ValidAt(a, b, "127.0.0.1")), "node": ca.Issue("etcd-node")} {
			cert, key := certificate.PEM()
			m.Put("/etc/ssl/etcd/"+name+".crt", cert, 0o644)
			m.Put("/etc/ssl/etcd/"+name+".key", key, 0o600)
		}
		m.Put("/usr/local/bin/etcd", program, 0o755)
		m.Put("/etc/etcd.env", fmt.Appendf(nil, hostEtcdSettings, m.Name, c.net.Host(m.Name), a, b), 0o640)
		m.Put("/etc/systemd/system/etcd.service", []byte(hostEtcdUnit), 0o644)
		m.Run("systemctl enable --now --no-block etcd")
	}
	c.a.Eventually("systemctl is-active etcd")
}

func (c *cluster) playbookRewritesKubeProxy() {
	c.step("a playbook rewrites the ConfigMap kube-proxy")
	const get = "kubectl get configmap kube-proxy -n kube-system -o yaml"
	c.a.Run("export KUBECONFIG=/etc/kubernetes/admin.conf; " + get +
		" | sed 's#server:.*#server: https://127.0.0.1:6443#g' | kubectl replace -f -")
	c.a.Eventually("export KUBECONFIG=/etc/kubernetes/admin.conf; " + get +
		` | grep 'former-server: .*{"server":"https://127.0.0.1:6443"'`)
	c.a.Says("twok kubeadm install", 0)
	c.protected()
}

const calicoNode = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: calico-node, namespace: calico-system}
spec:
  selector: {matchLabels: {k8s-app: calico-node}}
  template:
    metadata: {labels: {k8s-app: calico-node}}
    spec:
      nodeSelector: {no-node: has-this}
      initContainers:
        - name: ebpf-bootstrap
          image: localhost/probe:1
          env: [{name: KUBERNETES_APISERVER_ENDPOINTS, value: "192.0.2.1:6443,192.0.2.2:6443"}]
      containers: [{name: calico-node, image: "localhost/probe:1"}]
`

func (c *cluster) calicoBootstrapsItself() {
	c.a.Put("/root/calico.yaml", []byte(calicoNode), 0o600)
	c.kubectl("create namespace calico-system")
	c.kubectl("apply -f calico.yaml")
	c.a.Says("twok kubeadm install --endpoints", 1, "bpfNetworkBootstrap")
	c.kubectl("delete -f calico.yaml")
}

func (c *cluster) publisherOnAndOff() {
	without := c.snapshot()
	for _, flag := range []string{"--endpoints", "--no-endpoints"} {
		c.step("twok kubeadm install " + flag)
		since := time.Now()
		for _, m := range c.members {
			m.Says(page(c, "twok kubeadm install "+flag), 0)
		}
		c.protected()
		if gap := longestGap(c.acks(c.b, "probe"), since); gap >= outageWindow {
			c.Errorf("a pod had no API for %v", gap)
		}
	}
	c.expectSnapshot(without)
}

func (c *cluster) calicoTurnsKubeProxyOff() {
	c.step("kube-proxy is turned off")
	const patch = `patch -n kube-system daemonset/kube-proxy -p ` +
		`'{"spec":{"template":{"spec":{"nodeSelector":{"operator.tigera.io/disable-kube-proxy":%s}}}}}'`
	c.kubectl(fmt.Sprintf(patch, `"true"`))
	c.a.Eventually("twok kubeadm check | grep 'this node has none'")
	c.protected()
	c.kubectl(fmt.Sprintf(patch, "null"))
	c.kubectl("rollout status -n kube-system daemonset/kube-proxy")
}
