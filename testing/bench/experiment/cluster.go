package experiment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// withCluster starts a cluster with etcd's own timing and hands it to f. The data directories are
// removed afterwards, but a failed session keeps them unless they are large. Logs and traces stay.
func (s *Session) withCluster(ctx context.Context, o cluster.Options, large bool, f func(c *cluster.Cluster, leader string) error) (err error) {
	o.Dir, o.Twok, o.Minor, o.Real, o.Log = s.Dir, cmp.Or(o.Twok, s.Program(Twok)), s.Version, true, s.Log
	c, err := cluster.New(ctx, o)
	if err != nil {
		return err
	}
	var dirs []string
	for _, site := range c.Members() {
		dirs = append(dirs, c.Site(site).DataDir)
	}
	defer func() {
		if err = errors.Join(err, c.Close()); err == nil || large {
			for _, dir := range dirs {
				err = errors.Join(err, os.RemoveAll(dir))
			}
		}
	}()
	if err := c.Start(ctx); err != nil {
		return err
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	return f(c, leader)
}

// onLoopback is withCluster for a pair without network namespaces, which f gets when it is whole.
func (s *Session) onLoopback(ctx context.Context, cfg lab.Config, large bool,
	f func(*lab.Cluster) error) (err error) {
	if links := os.Getenv(cluster.LinksVariable); links != "" {
		return fmt.Errorf("this pair runs on loopback, and cannot have the links %s: "+
			"use the experiment distant", links)
	}
	cfg.Dir, cfg.Twok, cfg.Etcd = s.Dir, s.Program(Twok), s.Bin
	c, err := lab.NewCluster(cfg)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, c.Close()); err == nil || large {
			for _, site := range lab.Sites {
				err = errors.Join(err, os.RemoveAll(c.Site(site).DataDir))
			}
		}
	}()
	if err := c.Start(ctx); err != nil {
		return err
	}
	if _, err := c.WaitWhole(ctx, nil); err != nil {
		return err
	}
	return f(c)
}
