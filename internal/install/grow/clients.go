package grow

import (
	"context"
	"slices"
	"strings"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/install"
	"twok/internal/paircert"
	"twok/internal/ui"
)

// This file has what the pair's growth means for the proxy of local clients.

const proxyAddress = "127.0.0.1:7479"

// proxyCommand works on both machines, and url is where its clients connect.
func (s *second) proxyCommand() (command, url string) {
	var servers []string
	for _, m := range s.cluster.voters {
		urls := etcdapi.Remote(m.ClientURLs)
		servers = append(servers, urls[max(0, slices.IndexFunc(urls, isHTTPS))])
	}
	slices.Sort(servers)
	words := []string{"twok service install proxy --listen", proxyAddress, "--servers",
		ui.ShellWord(strings.Join(servers, ","))}
	url = "http://" + proxyAddress
	if !isHTTPS(servers[0]) {
		return strings.Join(words, " "), url
	}
	files := s.accessTo(s.etcd).Client
	if paircert.Installed.Holds(files.Cert) {
		words = append(words, "--add-tls")
	} else {
		url = "https://" + proxyAddress
	}
	for _, f := range [][2]string{{"--ca", files.CA}, {"--cert", files.Cert}, {"--key", files.Key}} {
		if strings.HasPrefix(f[1], "/") {
			words = append(words, f[0], ui.ShellWord(f[1]))
		}
	}
	if s.unit != nil {
		words = append(words, "--run-as", ui.ShellWord(s.unit.User.Name))
	}
	return strings.Join(words, " "), url
}

func isHTTPS(url string) bool { return strings.HasPrefix(url, "https://") }

// proxyUsesIssued says whether this machine's proxy needs twok's certificates.
func proxyUsesIssued() (bool, error) {
	cert, err := install.Proxy().Setting("cert")
	return install.Proxy().IsInstalled() && paircert.Installed.Holds(cert), err
}

// pointProxyTo keeps the proxy's clients working when the members' TLS ports close.
func (r *run) pointProxyTo(ctx context.Context, url string) error {
	_, err := install.Proxy().Install(ctx, install.Options{Log: r.Log, Wait: r.Wait,
		Values: map[string]string{"servers": url, "add-tls": "", "ca": "", "cert": "", "key": ""}})
	return err
}
