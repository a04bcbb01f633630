package kubeadm

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"twok/internal/release"
	"twok/testing/lab"
	"twok/testing/lab/translator"
)

const (
	// talosSecrets is below /var, because a machine's root directory is the real one.
	talosSecrets = "/var/system/secrets/etcd"
	twokImage    = "localhost/twok:" + release.Version
)

const talosCluster = `etcd:
  external: {endpoints: ["https://127.0.0.1:2379"], caFile: DIR/ca.crt, certFile: DIR/admin.crt, keyFile: DIR/admin.key}
apiServer:
  certSANs: [localhost, 127.0.0.1]`

// talosEtcd takes the name, the own address, and those of a and b.
const talosEtcd = `[Unit]
StartLimitIntervalSec=0
[Service]
User=etcd
Restart=always
RestartSec=5
ExecStart=/usr/local/bin/etcd --name=%s --data-dir=/var/lib/etcd \
 --listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls=https://%[2]s:2379 \
 --listen-peer-urls=https://0.0.0.0:2380 --initial-advertise-peer-urls=https://%[2]s:2380 \
 --initial-cluster=a=https://%s:2380,b=https://%s:2380 \
 --client-cert-auth --trusted-ca-file=DIR/ca.crt --cert-file=DIR/server.crt --key-file=DIR/server.key \
 --peer-client-cert-auth --peer-trusted-ca-file=DIR/ca.crt --peer-cert-file=DIR/peer.crt --peer-key-file=DIR/peer.key
[Install]
WantedBy=multi-user.target
`

// newLikeTalos lets kubeadm make the certificates and the control plane's pods. Afterwards the nodes
// have no package or unit of twok, and no admin.conf. The administrator is at the third place.
func newLikeTalos(t *testing.T) *cluster {
	c := newMachines(t, currentRelease, false, false)
	c.form = translator.InConnect
	c.startTalosEtcd()
	c.initPair(strings.Replace(c.configurationWithoutKubeProxy(), "apiServer:",
		strings.ReplaceAll(talosCluster, "DIR", talosSecrets), 1))
	c.w = c.boot("w", currentRelease)
	c.startApplications(c.a)
	c.join(c.w, false)
	c.kubectl("taint node w idle:NoSchedule")

	c.step("the patches")
	c.third.Run("apt install ./twok_*.deb\n" + lab.ManualCommands(c, "watcher.md", "--client-ca"))
	c.third.Put("/root/.kube/config",
		[]byte(strings.Replace(c.a.Run("cat "+c.kubeconfig), "api.example", c.net.Host("b"), 1)), 0o600)
	chart := "twok-" + release.Version + ".tgz"
	c.third.Copy("/root/"+chart, filepath.Join(os.Getenv("TWOK_DIST"), chart), 0o644)
	c.third.Run("ln -s /run/shared/helm /run/shared/current/bin/kubectl /usr/local/bin")
	c.kubeconfig = "/root/kubeconfig" // for the test's own requests
	for _, m := range c.members {
		m.Copy("/root/twok.tar", filepath.Join(os.Getenv("TWOK_DIST"), "twok_"+release.Version+"_image.tar"), 0o644)
		m.Run("ctr -n k8s.io images import twok.tar")
		c.applyPatch(m, "proxy/talos.yaml")
		m.Eventually("curl -sf 127.0.0.1:7446/readyz")
		m.Run("sed -i 's#server:.*#server: https://localhost:7445#' /etc/kubernetes/kubelet.conf; systemctl restart kubelet")
	}
	for _, m := range c.controlPlane {
		m.Run("mv /etc/kubernetes/admin.conf kubeconfig; rm -f /etc/kubernetes/super-admin.conf")
		c.applyPatch(m, "control-plane/talos.yaml")
		c.refuseAnonymous(m)
	}
	for _, m := range c.controlPlane {
		m.Eventually("curl -sk https://127.0.0.1:6443/livez | grep Unauthorized")
	}
	return c
}

func (c *cluster) startTalosEtcd() {
	ca := lab.NewCA("etcd")
	caText, _ := ca.PEM()
	c.third.Put("/root/etcd-ca.crt", caText, 0o644)
	for _, m := range []*lab.Machine{c.a, c.b} {
		own := c.net.Host(m.Name)
		for name, certificate := range map[string]lab.Certificate{"ca": ca, "admin": ca.Issue("talos"),
			"server": ca.Issue(m.Name, lab.ValidAt(own, "127.0.0.1")), "peer": ca.Issue(m.Name, lab.ValidAt(own))} {
			cert, key := certificate.PEM()
			m.Put(talosSecrets+"/"+name+".crt", cert, 0o400)
			m.Put(talosSecrets+"/"+name+".key", key, 0o400)
		}
		m.Copy("/usr/local/bin/etcd", lab.Binary(c.TB, "3.6"), 0o755)
		unit := fmt.Sprintf(talosEtcd, m.Name, own, c.net.Host("a"), c.net.Host("b"))
		m.Put("/etc/systemd/system/etcd.service", []byte(strings.ReplaceAll(unit, "DIR", talosSecrets)), 0o644)
		m.Run("useradd --system -u 60 -g 60 etcd; set -- /var/lib/etcd " + talosSecrets +
			"; chown -R 60:60 $*; chmod 700 $*; systemctl enable --now etcd")
	}
}

// applyPatch sets what the patch tells a user to set, and runs its pod.
func (c *cluster) applyPatch(m *lab.Machine, file string) {
	text, err := os.ReadFile("../../../deploy/kubernetes/" + file)
	c.must(err)
	edited := strings.NewReplacer("localhost/twok:dev", twokImage, "/system/secrets/etcd", talosSecrets,
		"value: observe", "value: enforce").Replace(string(text))
	edited = regexp.MustCompile(`--servers=.*`).ReplaceAllString(edited, "--servers=a.example:6443,b.example:6443")
	var patch struct{ Machine struct{ Pods []*corev1.Pod } }
	c.must(yaml.Unmarshal([]byte(edited), &patch))
	pod := patch.Machine.Pods[0]
	if pod.Annotations["arbiter-ca"] != "" {
		pod.Annotations["arbiter-ca"] = c.third.Run("cat /etc/twok-arbiter/ca.pem")
	}
	c.putStaticPod(m, pod)
}

func (c *cluster) putStaticPod(m *lab.Machine, pod *corev1.Pod) {
	text, err := yaml.Marshal(pod)
	c.must(err)
	m.Put("/etc/kubernetes/pod", text, 0o600)
	m.Run("cd /etc/kubernetes; mkdir -p manifests; mv pod manifests/" + pod.Name + ".yaml")
}

func (c *cluster) refuseAnonymous(m *lab.Machine) {
	var pod corev1.Pod
	c.must(yaml.Unmarshal([]byte(m.Run("cat /etc/kubernetes/manifests/kube-apiserver.yaml")), &pod))
	server := &pod.Spec.Containers[0]
	server.Command = append(server.Command, "--anonymous-auth=false")
	server.LivenessProbe, server.ReadinessProbe, server.StartupProbe = nil, nil, nil
	c.putStaticPod(m, &pod)
}
