package platforms

import (
	"fmt"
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

// scp stands for the real one: it copies from what the test has put below /run/HOST.
const scp = "#!/bin/sh\nexec cp -p \"/run/${1%%:*}${1#*:}\" \"$2\"\n"

const arbiterFiles = "/run/arbiter.example/etc/twok-arbiter/"

func (w *world) startStore() {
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

func (w *world) installArbiter(host string) {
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

const kubeconfig = `apiVersion: v1
kind: Config
current-context: arbiter
contexts: [{name: arbiter, context: {cluster: arbiter, user: pair}}]
clusters:
- name: arbiter
  cluster: {server: "https://%s", tls-server-name: 127.0.0.1, certificate-authority: /etc/etcd/apiserver.pem}
users: [{name: pair, user: {token: %s}}]
`

// startAPIServer runs one on the router, with the shipped role.
func (w *world) startAPIServer() {
	k, err := lab.StartKubernetes(w.Context(), w.TempDir(), "", os.Stderr, "--bind-address", "::")
	w.must(err)
	w.Cleanup(func() { w.must(k.Close()) })
	w.must(k.Apply(w.Context(), string(w.read("../../../deploy/arbiters/configmap-role.yaml"))))
	token, err := k.ServiceAccountToken(w.Context(), "pair")
	w.must(err)
	_, port, err := net.SplitHostPort(k.Addr())
	w.must(err)
	router := netip.MustParseAddr(w.net.Host(lab.ArbiterSite)).Prev().String()
	ca, _ := k.Cert.PEM()
	for _, m := range w.members() {
		m.write("/etc/etcd/apiserver.pem", string(ca))
		m.write("/etc/etcd/kubeconfig", fmt.Sprintf(kubeconfig, net.JoinHostPort(router, port), token))
	}
	w.access = storeAccess{url: k.URL, variables: []string{"KUBECONFIG=/etc/etcd/kubeconfig"}}
}
