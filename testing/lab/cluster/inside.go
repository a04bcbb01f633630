package cluster

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// Host is a site's IP address.
func (c *Cluster) Host(site string) string {
	if c.net == nil {
		return "127.0.0.1"
	}
	return c.net.Host(site)
}

// TLS names the certificate files, which are valid for every site's address. Nil: plain text.
func (c *Cluster) TLS() *lab.TLS { return c.tls }

// In runs f in a site's network. What f starts or opens stays there, unless f leaves that to
// another goroutine.
func (c *Cluster) In(site string, f func() error) error {
	if c.net == nil {
		return fmt.Errorf("enter site %s: %w", site, ErrNoNamespaces)
	}
	return c.net.In(site, f)
}

// From opens connections from a site. An address must be an IP address with a port.
func (c *Cluster) From(site string) lab.Dialer {
	return func(ctx context.Context, addr string) (conn net.Conn, err error) {
		err = c.In(site, func() error {
			conn, err = new(net.Dialer).DialContext(ctx, "tcp", addr)
			return err
		})
		return conn, err
	}
}

// ClientAt returns an etcd client that runs at a site. The caller closes it.
func (c *Cluster) ClientAt(site, endpoint string) (*clientv3.Client, error) {
	cfg, err := c.tls.Client()
	if err != nil {
		return nil, err
	}
	return lab.DialWith(c.From(site), endpoint, cfg)
}

// Run starts a program at a site, with more variables in its environment. Its output is appended
// to SITE-NAME.log in the cluster's directory. It ends when the site is killed, or with the cluster.
func (c *Cluster) Run(site, name string, env []string, argv ...string) (*lab.Process, error) {
	return c.Processes().Start(site, filepath.Join(c.Options.Dir, site+"-"+name+".log"), env, argv...)
}

// Output runs a program at a site and returns its standard output. An error holds its standard
// error and wraps the *exec.ExitError.
func (c *Cluster) Output(ctx context.Context, site string, argv ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := c.In(site, cmd.Run); err != nil {
		return stdout.String(), fmt.Errorf("%s at site %s: %w: %s",
			strings.Join(argv, " "), site, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return stdout.String(), nil
}
