package kubeadm

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/audit"
	"twok/testing/lab/fleet"
	"twok/testing/lab/network"
	"twok/testing/lab/translator"
)

// cluster has the control-plane nodes a and b in two cities, the worker w beside a, and the arbiter
// at a third place, where the node c may join.
type cluster struct {
	testing.TB
	net        *fleet.Fleet
	v6         bool
	zoned      bool   // the Nodes have their zones as labels
	apiByZone  bool   // pods use the apiserver of their zone
	ranRelease bool   // a released watcher, which deletes pods, is in the audit log
	volume     string // what each machine has as /run/volume
	bmcs       []string
	clusterIPs string // a line for each of everydayServices
	joinToken  string
	kubeconfig string          // an administrator's, on each control-plane node
	form       translator.Form // empty: kube-proxy implements Services
	third      *lab.Machine
	a, b, w, c *lab.Machine
	// patched has the agent in etcd's static pod, or is nil.
	patched *lab.Machine
	// members are the nodes of the cluster, and controlPlane those with an apiserver.
	members, controlPlane []*lab.Machine
	began                 time.Time
	// A restore has given up the writes between these two.
	savedAt, restoredAt time.Time
}

var zones = map[string]string{"a": "a", "w": "a", "b": "b", "c": "third"}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// step logs where a long test is.
func (c *cluster) step(what string) {
	c.Helper()
	c.Logf("=== %v: %s", time.Since(c.began).Round(time.Second), what)
}

func newCluster(t testing.TB, version string, v6 bool) *cluster {
	c := newPair(t, version, v6, true)
	c.w = c.boot("w", version)
	c.join(c.w, false)
	c.works(time.Now(), c.w)
	return c
}

// newPair has only a and b.
func newPair(t testing.TB, version string, v6, zoned bool) *cluster {
	c := newMachines(t, version, v6, zoned)
	c.initPair(string(c.configuration(version)))
	return c
}

// newMachines has a and b before kubeadm, and the third place.
func newMachines(t testing.TB, version string, v6, zoned bool) *cluster {
	fleet.Want(t)
	c := &cluster{TB: t, v6: v6, zoned: zoned, volume: t.TempDir(), began: time.Now(),
		kubeconfig: "/etc/kubernetes/admin.conf"}
	cities, err := network.ProfileNamed("cities")
	c.must(err)
	c.net = fleet.New(t, network.Config{V6: v6, Sites: []string{"a", "b", "w", "c", "third"},
		Links: func(from, to string) network.Link {
			if zones[from] == zones[to] {
				return network.Link{}
			}
			return cities(zones[from], zones[to])
		}})
	shared, err := sharedDir()
	c.must(err)
	c.third = c.net.Boot("third", lab.Hardware{Shared: shared, Volume: c.volume})
	c.a = c.boot("a", version)
	c.b = c.boot("b", version)
	t.Cleanup(c.afterFailure)
	return c
}

func (c *cluster) initPair(configuration string) {
	c.initFirst(configuration)
	c.join(c.b, true)
	c.startProbes()
}

func (c *cluster) initFirst(configuration string) {
	c.step("kubeadm init")
	c.a.Put("/root/kubeadm.yaml", []byte(configuration), 0o600)
	c.a.Run("kubeadm init --config kubeadm.yaml" + allowCgroupV1())
	c.joined(c.a, true)
	if c.form != "" {
		c.applyTranslator(c.net.Host("a"), "6443")
	}
	c.kubectl("rollout status -n kube-system deployment/coredns") // as a person waits before the next node
}

func (c *cluster) startProbes() {
	c.a.Put("/root/probe.yaml", []byte(probeManifest), 0o600)
	c.kubectl("apply -f probe.yaml")
	c.works(time.Now(), c.members...)
}

// controlPlaneState prints what is not in the journal: how far etcd is, and the static pods' logs.
const controlPlaneState = `cd /etc/kubernetes/pki/etcd || exit
etcd="curl -sS -m 10 --cacert ca.crt --cert peer.crt --key peer.key https://127.0.0.1:2379"
$etcd/v3/maintenance/status -d {} || true
$etcd/readyz?verbose || true
tail -n 40 /var/log/pods/kube-system_{etcd,kube-apiserver}-*/*/*.log | cut -c 1-400`

func (c *cluster) afterFailure() {
	if !c.Failed() {
		return
	}
	for _, m := range c.members {
		if m.IsOn() {
			out, _ := m.Try("twok kubeadm check; journalctl -o cat -n 40 -u 'twok-*' | cut -c 1-400")
			pods, _ := m.Try("tail -n 30 /var/log/pods/kube-system_t*/*/*.log 2>/dev/null | cut -c 1-400")
			out += pods
			c.Logf("%s:\n%s", m.Name, out)
			out, _ = m.Try(controlPlaneState)
			c.Logf("the control plane of %s:\n%s", m.Name, out)
		}
	}
	for hold := os.Getenv("TWOK_KUBERNETES_HOLD"); hold != ""; time.Sleep(time.Second) {
		if _, err := os.Stat(hold); err != nil {
			return
		}
	}
}

// either chooses by the address family.
func (c *cluster) either(v4, v6 string) string {
	if c.v6 {
		return v6
	}
	return v4
}

// configuration has an endpoint that leads to a alone, which is the worst case.
func (c *cluster) configuration(version string) []byte {
	return fmt.Appendf(nil, `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: %q}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
controlPlaneEndpoint: api.example:6443
imageRepository: localhost
apiServer:
  extraArgs:
  - {name: audit-policy-file, value: /var/lib/audit/policy.yaml}
  - {name: audit-log-path, value: /var/lib/audit/log}
  extraVolumes: [{name: audit, hostPath: /var/lib/audit, mountPath: /var/lib/audit}]
networking: {serviceSubnet: %q}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: %s
failCgroupV1: false
failSwapOn: false
resolvConf: /etc/pods-resolv.conf
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi, nodefs.available: 1%%, imagefs.available: 1%%}
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
nftables: {masqueradeAll: true}
conntrack: {maxPerCore: 0}
`, c.net.Host("a"), c.version(version), c.either("10.96.0.0/16", "fd96::/112"), cgroupDriver())
}

// cgroupDriver is kubeadm's default on cgroup v2. On v1, cpu and cpuacct may be two hierarchies.
// Each daemon-reload then takes the slices of the driver systemd out of the first, and the kubelet
// restarts their pods.
func cgroupDriver() string {
	if lab.HasCgroupV2() {
		return "systemd"
	}
	return "cgroupfs"
}

// allowCgroupV1 is the flag without which kubeadm refuses such a machine.
func allowCgroupV1() string {
	if lab.HasCgroupV2() {
		return ""
	}
	return " --ignore-preflight-errors SystemVerification"
}

func (c *cluster) version(version string) string {
	return strings.TrimSpace(c.a.Run("/run/shared/" + version + "/bin/kubeadm version -o short"))
}

// nodeScript installs what Kubernetes' own packages would. It takes the release, the node's address,
// the pods' network, their default route, and whether systemd makes their control groups.
const nodeScript = `cp -a /run/shared/runtime/usr/. /usr
mkdir -p /etc/containerd /etc/cni/net.d /etc/default /usr/lib/systemd/system/kubelet.service.d
cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  restrict_oom_score_adj = true
  disable_apparmor = true
  sandbox_image = "$(grep /pause: /run/shared/$1/built-from)"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    options = {SystemdCgroup = $5}
END
cat >/etc/cni/net.d/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp", "mtu": 1400,
  "ipam": {"type": "host-local", "dataDir": "/run/cni", "ranges": [[{"subnet": "$3"}]], "routes": [{"dst": "$4"}]}}]}
END
echo "$2 $(hostname)" >>/etc/hosts
rm -f /etc/resolv.conf
echo nameserver 127.0.0.1 >/etc/resolv.conf # which refuses at once
echo nameserver "$2" >/etc/pods-resolv.conf # likewise, and CoreDNS does not take it for itself
echo "KUBELET_EXTRA_ARGS=--node-ip=$2" >/etc/default/kubelet
cd /usr/lib/systemd/system
cat >containerd.service <<END
[Unit]
After=network.target
[Service]
ExecStart=/usr/bin/containerd
Type=notify
Delegate=yes
KillMode=process
Restart=always
[Install]
WantedBy=multi-user.target
END
cat >kubelet.service <<END
[Unit]
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0
[Service]
Restart=always
RestartSec=10
[Install]
WantedBy=multi-user.target
END
cat >kubelet.service.d/10-kubeadm.conf <<'END'
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
EnvironmentFile=-/etc/default/kubelet
ExecStart=/usr/bin/kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf --config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS
END
# As on a real machine, the network goes at a shutdown when network.target has stopped.
cat >networking.service <<END
[Unit]
Wants=network.target
Before=network.target network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'echo 1 | tee /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv6/conf/all/forwarding'
# The site's network outlasts a loss of power, and with it the pods' interfaces and their routes.
ExecStart=-sh -c 'ip -o link show type veth | grep -o "veth[0-9a-f]*@" | tr -d @ | xargs -rn1 ip link delete'
ExecStart=sh -e /etc/overlay.sh
ExecStop=touch /run/network-is-down
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload
systemctl enable --now networking containerd
systemctl enable kubelet
`

var nodeSites = []string{"a", "b", "w", "c"}

func (c *cluster) podNetwork(site string) string {
	return fmt.Sprintf(c.either("10.244.%d.0/24", "fd44:%d::/64"), slices.Index(nodeSites, site)+1)
}

// overlayScript joins a node to one Ethernet of all nodes, and routes the pods' networks over it.
func (c *cluster) overlayScript(site string) string {
	address := func(site string) string {
		return fmt.Sprintf(c.either("10.243.0.%d", "fd43::%d"), slices.Index(nodeSites, site)+1)
	}
	script := fmt.Sprintf(`ip link delete overlay 2>/dev/null || true
ip link add overlay address 02:00:00:00:00:0%d mtu 1400 type vxlan id 1 dstport 4789 local %s
ip address add %s dev overlay %s
ip link set overlay up
`, slices.Index(nodeSites, site)+1, c.net.Host(site), address(site)+c.either("/24", "/64"), c.either("", "nodad"))
	for _, other := range nodeSites {
		if other != site {
			script += fmt.Sprintf("bridge fdb append 00:00:00:00:00:00 dev overlay dst %s\nip route add %s via %s\n",
				c.net.Host(other), c.podNetwork(other), address(other))
		}
	}
	return script
}

// boot starts a machine that is ready for kubeadm, with twok's package in root's home.
func (c *cluster) boot(site, version string) *lab.Machine {
	shared, err := sharedDir()
	c.must(err)
	m := c.net.Boot(site,
		lab.Hardware{Disk: c.TempDir(), Shared: shared, Volume: c.volume, Containers: true})
	m.Timeout = 10 * time.Minute
	m.Put("/var/lib/audit/policy.yaml", []byte(audit.Policy), 0o644)
	m.Put("/var/lib/audit/log", nil, 0o600)
	m.Put("/etc/overlay.sh", []byte(c.overlayScript(site)), 0o644)
	m.Run(fmt.Sprintf("echo %s api.example >>/etc/hosts; set -- %s %s %s %s %t\n%s",
		c.net.Host("a"), version, c.net.Host(site), c.podNetwork(site), c.either("0.0.0.0/0", "::/0"),
		cgroupDriver() == "systemd", nodeScript))
	c.getPrograms(m, version)
	c.getImages(m, version)
	return m
}

func (c *cluster) getPrograms(m *lab.Machine, version string) {
	m.Run("ln -sf /run/shared/" + version + "/bin/* /usr/bin")
}

func (c *cluster) getImages(m *lab.Machine, version string) {
	images := "*"
	if m.Name == "w" {
		images = "{pause,probe,kube-proxy,coredns}"
	}
	m.Run(fmt.Sprintf("for image in /run/shared/%s/images/%s.tar; do ctr -n k8s.io images import $image; done", version, images))
}

// join uses the command that kubeadm prints.
func (c *cluster) join(m *lab.Machine, controlPlane bool) {
	c.step("kubeadm join of " + m.Name)
	command := lastLine(c.a.Run("kubeadm token create --print-join-command"))
	if controlPlane {
		key := lastLine(c.a.Run("kubeadm init phase upload-certs --upload-certs --config kubeadm.yaml"))
		command += " --control-plane --certificate-key " + key + " --apiserver-advertise-address " + c.net.Host(m.Name)
	}
	m.Run(command + allowCgroupV1())
	c.joined(m, controlPlane)
}

func (c *cluster) joined(m *lab.Machine, controlPlane bool) {
	if !slices.Contains(c.members, m) {
		c.members = append(c.members, m)
	}
	if controlPlane && !slices.Contains(c.controlPlane, m) {
		c.controlPlane = append(c.controlPlane, m)
	}
	if c.zoned {
		c.kubectl("label --overwrite node " + m.Name + " topology.kubernetes.io/zone=" + zones[m.Name])
	}
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.TrimSpace(lines[len(lines)-1])
}

// kubectl is an administrator at a. It repeats a command while the API is away.
func (c *cluster) kubectl(args string) string {
	c.Helper()
	return c.a.Eventually("kubectl --kubeconfig " + c.kubeconfig + " --request-timeout 20s " + args)
}

// restartKubelets ends the back-off of the control plane. Each trial makes some of its containers
// exit, so they would start later in each trial than in the one before.
func (c *cluster) restartKubelets() {
	for _, m := range c.controlPlane {
		m.Run("systemctl restart kubelet")
	}
}

// cut lets nothing pass between two groups of sites.
func (c *cluster) cut(these, those string) {
	for from := range strings.FieldsSeq(these) {
		for to := range strings.FieldsSeq(those) {
			if from != to {
				c.must(c.net.Cut(network.Both(from, to, network.All)...))
			}
		}
	}
}

const allSites = "a b w c third"

func (c *cluster) heal() { c.must(c.net.Set()) }

// lose takes the power from a node.
func (c *cluster) lose(m *lab.Machine) {
	c.cut(m.Name, allSites)
	m.PowerOff()
}

// shutDown stops a node in order, and cuts it off at the moment when systemd takes its network down.
func (c *cluster) shutDown(m *lab.Machine) {
	var watching sync.WaitGroup
	watching.Go(func() {
		m.Try("until [ -e /run/network-is-down ]; do sleep 0.02; done")
		c.cut(m.Name, allSites)
	})
	m.ShutDown()
	watching.Wait()
}

func (c *cluster) address(m *lab.Machine, port string) string {
	return net.JoinHostPort(c.net.Host(m.Name), port)
}

// moveEtcdLeader gives a node's member the leadership.
func (c *cluster) moveEtcdLeader(to *lab.Machine) {
	const etcd = "cd /etc/kubernetes/pki/etcd; curl -sSf --cacert ca.crt --cert peer.crt --key peer.key https://127.0.0.1:2379"
	id := strings.TrimSpace(to.Eventually(etcd + `/v3/maintenance/status -d {} | grep -Po '"member_id":"\K[0-9]*'`))
	for _, m := range c.controlPlane { // only the leader takes the request
		m.Try(fmt.Sprintf(`%s/v3/maintenance/transfer-leadership -d '{"targetID": "%s"}'`, etcd, id))
	}
	to.Eventually(etcd + `/v3/maintenance/status -d {} | grep '"leader":"` + id + `"'`)
}
