package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"twok/build/image"
	"twok/testing/lab"
)

func TestGuestStaticPod(t *testing.T) {
	if !alone(t, guestTools) {
		return
	}
	p := newEmulated(t)
	p.startKubelet()
	p.startWriter()
	p.expectGroup(`/kubepods\.slice/.*/cri-containerd-\w{64}\.scope`)
	backOff := p.raiseBackOff()
	p.install("a kubelet")
	if downtime := p.takeOver("restart"); downtime >= backOff {
		t.Errorf("the takeover has waited for the kubelet's back-off of %v", backOff)
	}
	p.a.Says("journalctl -u twok-agent | grep back-off", 0, "ended the kubelet's back-off")
	p.takeOver("live")
	p.expectScopeOutlivesAgent()
	p.reboot()
	p.remove()
}

// raiseBackOff kills etcd a few times, and returns how long the kubelet would delay the next start.
func (p *emulated) raiseBackOff() time.Duration {
	p.step("etcd crashes")
	for range 4 {
		pid := strings.TrimSpace(p.a.Run(etcdPID))
		p.a.Run(fmt.Sprintf("kill -KILL %s; until %s | grep -vx %[1]s; do sleep 2; done", pid, etcdPID))
		p.written()
	}
	p.a.Run("journalctl -u kubelet | grep 'back-off 40s restarting failed container=etcd'")
	return 80 * time.Second
}

// kubeletScript starts a kubelet without an API server, which a static pod does not need.
const kubeletScript = `cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    options = {SystemdCgroup = true}
END
cat >/etc/kubernetes/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: systemd
staticPodPath: /etc/kubernetes/manifests
enableServer: false
authentication: {webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
END
cat >/etc/systemd/system/kubelet.service <<END
[Unit]
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0
[Service]
ExecStart=/usr/bin/kubelet --config /etc/kubernetes/kubelet.yaml
Restart=always
RestartSec=10
[Install]
WantedBy=multi-user.target
END
systemctl enable --now containerd
for image in *.tar; do ctr -n k8s.io images import $image; done
systemctl enable --now kubelet
containerd --version`

func (p *emulated) startKubelet() {
	kubeadm, err := lab.Kubeadm(p.Context(), os.Stderr)
	p.must(err)
	p.a.Copy("/usr/bin/kubelet", filepath.Join(filepath.Dir(kubeadm), "kubelet"), 0o755)
	pause := filepath.Join(p.TempDir(), "pause")
	p.must(os.WriteFile(pause, []byte(p.a.Run("cat /usr/bin/catatonit")), 0o755))
	p.putImage("pause", pause, "-P")
	p.putImage("etcd", lab.Binary(p.TB, etcdLine))
	p.a.Put(manifestPath, []byte(p.manifest(kubeadm)), 0o600)
	p.Log(p.a.Run(kubeletScript))
}

// putImage puts the archive of localhost/NAME:1 into root's home.
func (p *emulated) putImage(name, program string, arguments ...string) {
	archive := filepath.Join(p.TempDir(), name+".tar")
	p.must(image.Write(archive, image.Image{Name: "localhost/" + name + ":1",
		Command: append([]string{"/bin/" + name}, arguments...),
		Files:   map[string]map[string]string{runtime.GOARCH: {"/bin/" + name: program}}}))
	p.a.Copy("/root/"+name+".tar", archive, 0o644)
}

const manifestPath = "/etc/kubernetes/manifests/etcd.yaml"

const kubeadmConfiguration = `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
nodeRegistration: {name: a}
localAPIEndpoint: {advertiseAddress: %s}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
imageRepository: localhost
etcd:
  local:
    extraArgs:
`

// manifest lets kubeadm write the guest's static pod. kubeadm runs at b, where it is faster.
func (p *emulated) manifest(kubeadm string) string {
	p.b.Copy("/usr/bin/kubeadm", kubeadm, 0o755)
	version := strings.TrimSpace(p.b.Run("kubeadm version -o short"))
	text := fmt.Appendf(nil, kubeadmConfiguration, p.net.Host("a"), version)
	for flag := range strings.FieldsSeq(p.sharedFlags()) {
		name, value, _ := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
		text = fmt.Appendf(text, "    - {name: %s, value: %q}\n", name, value)
	}
	p.b.Put("/root/kubeadm.yaml", text, 0o644)
	p.b.Run("kubeadm init phase etcd local --config kubeadm.yaml; mv " + manifestPath + " .")
	return p.b.Run("sed 's|localhost/etcd:.*|localhost/etcd:1|' etcd.yaml")
}
