package settings

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strconv"
	"strings"
	"time"

	"twok/internal/certfile"
	"twok/internal/daemon/setting"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/ui"
)

// The URLs of an etcd without flags.
const (
	DefaultClientURL = "http://127.0.0.1:2379"
	DefaultPeerURL   = "http://127.0.0.1:2380"
)

// Access holds the settings that a command can take from the local etcd. A zero field is not set.
type Access struct {
	DataDir      string
	Client, Peer Endpoint
	Account      Account       // is never taken from etcd
	Election     time.Duration // etcd's election timeout; only the agent has this setting
	MetricsPort  int           // of --listen-client-http-urls; only twok leader has this setting
}

// Endpoint is one port of the local etcd, with the PEM files for all members' ports of that kind.
type Endpoint struct{ URL, Cert, Key, CA string }

// Settings declares both URLs, the certificates and the user.
func (a *Access) Settings(clientUsage, peerUsage string) setting.Set {
	return append(setting.Set{
		setting.Text(&a.Client.URL, "client-url", clientUsage).
			Default(strconv.Quote(DefaultClientURL)).Normalize(setting.EtcdURLs),
		setting.Text(&a.Peer.URL, "peer-url", peerUsage).
			Default(strconv.Quote(DefaultPeerURL)).Normalize(setting.EtcdURLs),
		setting.Text(&a.Client.Cert, "client-cert",
			"certificate `FILE` for the client ports (with auth on: of a user with the root role)"),
		setting.Text(&a.Client.Key, "client-key", "its key `FILE`"),
		setting.Text(&a.Client.CA, "client-ca", "`FILE` with the CA of the client ports"),
		setting.Text(&a.Peer.Cert, "peer-cert",
			"certificate `FILE` for the peer ports: the member's own peer certificate"),
		setting.Text(&a.Peer.Key, "peer-key", "its key `FILE`"),
		setting.Text(&a.Peer.CA, "peer-ca", "`FILE` with the CA of the peer ports"),
	}, a.Account.Settings()...)
}

// Complete returns the given settings with those that were taken from etcd, and with the default
// URLs.
func (s Inherited) Complete(given Access) Access {
	taken := s.Values
	return Access{
		DataDir:     cmp.Or(taken.DataDir, given.DataDir),
		Client:      given.Client.with(taken.Client, DefaultClientURL),
		Peer:        given.Peer.with(taken.Peer, DefaultPeerURL),
		Account:     given.Account,
		Election:    cmp.Or(taken.Election, given.Election),
		MetricsPort: cmp.Or(taken.MetricsPort, given.MetricsPort),
	}
}

// with prefers what was taken. That differs from a given value only where it corrects a scheme.
func (e Endpoint) with(taken Endpoint, defaultURL string) Endpoint {
	e.Cert = cmp.Or(taken.Cert, e.Cert)
	e.Key = cmp.Or(taken.Key, e.Key)
	e.CA = cmp.Or(taken.CA, e.CA)
	e.URL = e.WithScheme(cmp.Or(taken.URL, e.URL, defaultURL))
	return e
}

// WithScheme completes HOST:PORT: with https if the endpoint has certificates, else with http.
func (e Endpoint) WithScheme(url string) string {
	switch {
	case strings.Contains(url, "://") || strings.HasPrefix(url, "unix"):
		return url
	case e.Cert+e.CA != "":
		return "https://" + url
	}
	return "http://" + url
}

// Dialer loads the certificates. They are read again when their files change, so that a rotation
// needs no restart (F12). onError gets the errors of those reads. The dialer works beside an error
// that is etcdapi.ErrPasswordFile.
func (a Access) Dialer(onError func(error)) (d *etcdapi.Dialer, err error) {
	d = &etcdapi.Dialer{}
	d.ClientTLS, d.ClientRoots, err = a.Client.TLS("client", onError)
	if err != nil {
		return nil, err
	}
	d.PeerTLS, d.PeerRoots, err = a.Peer.TLS("peer", onError)
	if err != nil {
		return nil, err
	}
	d.Login, err = a.Account.Login()
	return d, err
}

// TLS is certfile.Client with the endpoint's files. Without any, and with a URL of plain text, it
// is nil. kind begins the names of the flags: "client" or "peer".
func (e Endpoint) TLS(kind string, onError func(error),
) (*tls.Config, func() *x509.CertPool, error) {
	if e.Cert+e.Key+e.CA == "" && !secure(e.URL) {
		return nil, nil, nil
	}
	if (e.Cert == "") != (e.Key == "") {
		return nil, nil, ui.UsageError("--%s-cert and --%[1]s-key must be set together", kind)
	}
	unverified := e.CA == Unverified
	if unverified {
		e.CA = ""
	}
	cfg, roots, err := certfile.Client(e.Cert, e.Key, e.CA, onError)
	if err != nil {
		err = fmt.Errorf("--%s-cert, --%[1]s-key and --%[1]s-ca: %w", kind, err)
		return nil, nil, ui.Hint(err, "provide a certificate with its key, and the CAs, as PEM files")
	}
	cfg.InsecureSkipVerify = unverified
	return cfg, roots, nil
}
