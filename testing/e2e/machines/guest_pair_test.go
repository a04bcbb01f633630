package machines

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/fleet"
	"twok/testing/lab/network"
)

func guestTools(ctx context.Context) error {
	_, imageErr := lab.BuildGuestImage(ctx, os.Stderr)
	_, etcdErr := lab.Etcd(ctx, etcdLine, os.Stderr)
	_, kubeadmErr := lab.Kubeadm(ctx, os.Stderr)
	return errors.Join(imageErr, etcdErr, kubeadmErr)
}

const (
	etcdLine   = "3.6"
	pki        = "/etc/kubernetes/pki/etcd"
	claimAfter = 20 * time.Second
)

// emulated has the member a in the guest, and the member b in a unit of an ordinary machine.
type emulated struct {
	*rig
	a         *lab.Guest
	b         *lab.Machine
	joinToken string
	// generation is that in which the pair was last armed.
	generation uint64
}

// newEmulated has started b's etcd. The guest has certificates, and etcd's program as /image/bin/etcd.
func newEmulated(t *testing.T) *emulated {
	p := &emulated{rig: newRig(t, network.Config{Sites: []string{"a", "b", "arbiter"}})}
	p.hasGuest = true
	image, err := lab.BuildGuestImage(t.Context(), os.Stderr)
	p.must(err)
	p.a = image.Start(t, p.net.Place(), "a")
	p.step("the guest has booted")
	p.a.Says("uname -r; stat -f -c %T "+lab.CgroupRoot, 0, "cgroup2fs")
	p.net.Equip(p.a.Shell)
	p.b = p.net.Boot("b", lab.Hardware{Disk: t.TempDir()})
	third := p.net.Boot("arbiter", lab.Hardware{})
	for _, m := range append(p.members(), third.Shell) {
		fleet.InstallPackage(m)
	}
	p.joinToken = fleet.InstallArbiter(third.Shell, fleet.ArbiterHost)
	p.putCertificates()
	p.a.Copy("/image/bin/etcd", lab.Binary(t, etcdLine), 0o755)
	p.b.Copy("/usr/bin/etcd", lab.Binary(t, etcdLine), 0o755)
	p.b.Put("/etc/systemd/system/etcd.service",
		[]byte("[Service]\nExecStart=/usr/bin/etcd "+p.etcdFlags("b")+"\n"), 0o644)
	p.b.Run("systemctl start etcd")
	return p
}

func (p *emulated) members() []*lab.Shell { return []*lab.Shell{p.a.Shell, p.b.Shell} }

func (p *emulated) url(site string, port int) string {
	return fmt.Sprintf("https://%s:%d", p.net.Host(site), port)
}

// putCertificates uses kubeadm's paths.
func (p *emulated) putCertificates() {
	hosts := lab.ValidAt("127.0.0.1", p.net.Host("a"), p.net.Host("b"))
	var err error
	p.tls, err = lab.NewCA("etcd", year).TLS(p.TempDir(), year, hosts)
	p.must(err)
	for _, m := range p.members() {
		m.Copy(pki+"/ca.crt", p.tls.CA, 0o644)
		for _, name := range []string{"/server", "/peer"} {
			m.Copy(pki+name+".crt", p.tls.Cert, 0o644)
			m.Copy(pki+name+".key", p.tls.Key, 0o600)
		}
	}
}

// sharedFlags are the flags of etcd that both members have.
func (p *emulated) sharedFlags() string {
	return "--election-timeout=5000 --heartbeat-interval=500 " +
		"--initial-cluster=a=" + p.url("a", 2380) + ",b=" + p.url("b", 2380)
}

func (p *emulated) etcdFlags(site string) string {
	return p.sharedFlags() + fmt.Sprintf(" --name=%s --data-dir=/var/lib/etcd "+
		"--listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls=%s "+
		"--listen-peer-urls=https://0.0.0.0:2380 --initial-advertise-peer-urls=%s "+
		"--cert-file=%[4]s/server.crt --key-file=%[4]s/server.key --trusted-ca-file=%[4]s/ca.crt "+
		"--peer-cert-file=%[4]s/peer.crt --peer-key-file=%[4]s/peer.key "+
		"--peer-trusted-ca-file=%[4]s/ca.crt --client-cert-auth --peer-client-cert-auth",
		site, p.url(site, 2379), p.url(site, 2380), pki)
}

func (p *emulated) startWriter() {
	p.rig.startWriter(lab.WriterConfig{Clients: 2, Pause: time.Second, Deadline: 3 * time.Second},
		"a", "b")
}

func (p *emulated) armed() {
	p.Helper()
	p.generation = p.rig.armed().Generation
}
