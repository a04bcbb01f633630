package machines

import (
	"net"
	"net/netip"
	"os"
	"strings"

	"twok/testing/lab"
	"twok/testing/lab/fleet"
)

// storeAccess is what the agents are told of the store.
type storeAccess struct {
	url       string
	variables []string
	joinToken string // of twok's own server
}

const arbiterFiles = "/run/arbiter.example/etc/twok-arbiter/"

func (w *platform) startStore() {
	switch w.store {
	case "s3", "etcd":
		s, err := lab.StartStoreAt(w.Context(), w.store, w.TempDir(), os.Stderr, w.net.Place())
		w.must(err)
		w.Cleanup(func() { w.must(s.Close()) })
		w.access = storeAccess{variables: s.Env,
			url: strings.Replace(s.URL, w.ip(lab.ArbiterSite), w.host(lab.ArbiterSite), 1)}
	case "configmap":
		w.startAPIServer()
	default:
		w.third = w.boot(lab.ArbiterSite)
		w.installArbiter(w.host(lab.ArbiterSite))
	}
}

func (w *platform) installArbiter(host string) {
	third := w.third
	joinToken := fleet.InstallArbiter(third.Shell, strings.Trim(host, "[]"))
	w.access = storeAccess{url: "https://" + host + ":7379/my-pair", joinToken: joinToken}
	for _, m := range w.members() {
		m.Put("/usr/local/bin/scp", []byte(scp), 0o755)
		for _, name := range []string{"ca.pem", "token"} {
			m.Put(arbiterFiles+name, []byte(third.Run("cat /etc/twok-arbiter/"+name)), 0o600)
		}
	}
}

// startAPIServer runs one on the router, with the shipped role.
func (w *platform) startAPIServer() {
	k, err := lab.StartKubernetes(w.Context(), w.TempDir(), "", os.Stderr, "--bind-address", "::")
	w.must(err)
	w.Cleanup(func() { w.must(k.Close()) })
	w.must(k.Apply(w.Context(), string(w.read("../../../deploy/arbiters/configmap-role.yaml"))))
	token, err := k.ServiceAccountToken(w.Context(), "pair")
	w.must(err)
	_, port, err := net.SplitHostPort(k.Addr())
	w.must(err)
	router := netip.MustParseAddr(w.net.Host(lab.ArbiterSite)).Prev().String()
	for _, m := range w.members() {
		m.write("/etc/etcd/kubeconfig", k.Kubeconfig(net.JoinHostPort(router, port), token))
	}
	w.access = storeAccess{url: k.URL, variables: []string{"KUBECONFIG=/etc/etcd/kubeconfig"}}
}
