package main

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
)

// givenAccess returns how etcd's client port is reached, as far as the user has said it.
func givenAccess(c *cli.Context) (a etcdsettings.Access) {
	if urls := c.StringSlice("endpoints"); c.IsSet("endpoints") && len(urls) > 0 {
		a.Client.URL = urls[0]
	}
	a.Client.Cert = c.String("client-cert")
	a.Client.Key = c.String("client-key")
	a.Client.CA = c.String("client-ca")
	return a
}

// ownEtcd returns how the etcd of this machine is reached, for a command that was given no
// endpoint. That is the etcd of TWOK_DATA_DIR, or the only one if it has the default port.
func ownEtcd(c *cli.Context) etcdsettings.Settings {
	if c.IsSet("endpoints") || !slices.Equal(c.StringSlice("endpoints"), []string{ownEndpoint}) {
		return etcdsettings.Settings{}
	}
	ctx, cancel := context.WithTimeout(c.Context, time.Second)
	defer cancel()
	dir := os.Getenv(envName("data-dir"))
	local, err := etcdprocess.FindLocal(ctx, dir)
	if err != nil {
		return etcdsettings.Settings{} // the default is tried, and its error is reported
	}
	s := etcdsettings.Take(etcdsettings.Of(local), givenAccess(c))
	url := cmp.Or(s.Values.Client.URL, ownEndpoint)
	if dir == "" && !strings.HasSuffix(url, ":2379") {
		return etcdsettings.Settings{}
	}
	return s
}
