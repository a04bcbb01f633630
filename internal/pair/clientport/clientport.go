package clientport

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"twok/internal/daemon/setting"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
)

// Config is how the client ports are reached, as far as the user or a source of settings has said.
type Config struct {
	URLs          []string // nil: not given
	Cert, Key, CA string   // PEM files
	Account       etcdsettings.Account
	// DefaultToLocal makes a command without URLs ask the etcd of this machine. Otherwise it asks
	// no member then.
	DefaultToLocal bool
}

// AsksLocal says whether the command asks the etcd of this machine, for want of URLs.
func (c Config) AsksLocal() bool { return c.DefaultToLocal && c.URLs == nil }

// Access returns the same in the form that package etcd/settings completes.
func (c Config) Access() etcdsettings.Access {
	client := etcdsettings.Endpoint{Cert: c.Cert, Key: c.Key, CA: c.CA}
	if len(c.URLs) > 0 {
		client.URL = c.URLs[0]
	}
	return etcdsettings.Access{Client: client}
}

// Resolve returns the URLs to ask, each with its scheme, and a dialer with the credentials.
func (c Config) Resolve(ctx context.Context) (*etcdapi.Dialer, []string, error) {
	var taken etcdsettings.Inherited
	urls := slices.Clone(c.URLs)
	if c.AsksLocal() {
		taken = c.fromLocalEtcd(ctx)
		urls = []string{cmp.Or(taken.Values.Client.URL, etcdsettings.DefaultClientURL)}
	}
	client := taken.Complete(c.Access()).Client
	tlsConfig, _, err := client.TLS("client", nil)
	if err != nil {
		return nil, nil, err
	}
	login, err := c.Account.Login()
	if err != nil {
		return nil, nil, err
	}
	for i := range urls {
		urls[i] = client.WithScheme(urls[i])
	}
	return &etcdapi.Dialer{ClientTLS: tlsConfig, Login: login}, urls, nil
}

// Survey asks each member for its status.
func (c Config) Survey(ctx context.Context) ([]etcdapi.Answer, error) {
	dialer, urls, err := c.Resolve(ctx)
	if err != nil {
		return nil, err
	}
	return etcdapi.Survey(ctx, dialer, urls), nil
}

// fromLocalEtcd returns how the etcd of this machine is reached. That is the etcd of TWOK_DATA_DIR,
// or the only one if it has the default port.
func (c Config) fromLocalEtcd(ctx context.Context) etcdsettings.Inherited {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	dir := os.Getenv(setting.Variable("data-dir"))
	local, err := etcdprocess.FindLocal(ctx, dir)
	if err != nil {
		return etcdsettings.Inherited{} // the default is tried, and its error is reported
	}
	taken := etcdsettings.Take(etcdsettings.Of(local), c.Access())
	if dir == "" && !HasDefaultPort(taken.Values.Client.URL) {
		return etcdsettings.Inherited{}
	}
	return taken
}

// HasDefaultPort says whether a client URL has etcd's default port. An empty one is the default.
func HasDefaultPort(url string) bool { return url == "" || strings.HasSuffix(url, ":2379") }
