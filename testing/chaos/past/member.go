package past

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// member is the etcd of a site. Those of a and b are the cluster's own, and may get agents. The
// others are plain processes.
type member struct {
	lab.Member
	c       *cluster.Cluster
	site    *lab.Site    // nil at a further site
	process *lab.Process // at a further site
	log     string

	id            uint64 // as it last answered; a rejoin changes it
	minor         string
	joinFlags     []string
	snapshotCount int
}

func newMembers(c *cluster.Cluster) (map[string]*member, error) {
	if c.TLS() != nil {
		return nil, errors.New("a past with TLS: further members have no certificates")
	}
	all := map[string]*member{}
	for _, name := range lab.Sites {
		s := c.Site(name)
		m := &member{c: c, site: s, log: s.EtcdLog, Member: lab.Member{
			Name: name, DataDir: s.DataDir, ClientURL: s.ClientURL, PeerURL: s.PeerURL,
		}}
		m.supervise(false)
		all[name] = m
	}
	for _, name := range FurtherSites {
		url := func(port string) string { return "http://" + net.JoinHostPort(c.Host(name), port) }
		dir := filepath.Join(c.Options.Dir, name)
		all[name] = &member{c: c, log: dir + "-etcd.log", Member: lab.Member{
			Name: name, DataDir: filepath.Join(dir, "data"), ClientURL: url("2379"),
			PeerURL: url("2380"), Timing: c.Timing(), Flags: c.Options.EtcdFlags,
		}}
	}
	return all, nil
}

// supervise says whether the agent is to run etcd, if the cluster's mode is that.
func (m *member) supervise(on bool) {
	switch {
	case m.c.Options.Mode != "supervise":
	case on:
		m.site.UseMode(lab.Supervise)
	default:
		m.site.UseMode(lab.Plain)
	}
}

func (m *member) isSupervised() bool { return m.site != nil && m.site.Mode() == lab.Supervise }

func (m *member) start(ctx context.Context) error {
	bin, err := lab.Etcd(ctx, m.minor, m.c.Options.Log)
	if err != nil {
		return err
	}
	flags := append([]string(nil), m.joinFlags...)
	if m.snapshotCount != 0 {
		flags = append(flags, "--snapshot-count", strconv.Itoa(m.snapshotCount))
	}
	if m.site == nil {
		m.Program = bin.Etcd
		m.process, err = m.c.Run(m.Name, "etcd", nil, m.Command(flags...)...)
		return err
	}
	m.site.UseEtcd(bin)
	m.site.EtcdFlags(flags...)
	if m.isSupervised() {
		return m.site.StartAgent()
	}
	return m.site.StartEtcd()
}

// stop ends etcd, and with it an agent that supervises it.
func (m *member) stop(kill bool) error {
	switch {
	case m.site == nil && kill:
		m.process.End(syscall.SIGKILL, time.Minute)
		return nil
	case m.site == nil:
		m.process.End(syscall.SIGTERM, 10*time.Second)
		return nil
	case m.isSupervised() && kill:
		return m.site.Kill()
	case m.isSupervised():
		return m.site.Stop()
	case m.site.Mode() == lab.External:
		m.site.PauseRestarter()
	}
	if kill {
		return m.site.KillEtcd()
	}
	return m.site.StopEtcd()
}

// retire ends a member that was removed, and empties its disk for a later one.
func (m *member) retire() error {
	if err := m.stop(true); err != nil {
		return err
	}
	m.id = 0
	return os.RemoveAll(m.DataDir)
}

// callTimeout ends a request that was lost in an election.
const callTimeout = 2 * time.Second

// call makes one attempt with a client of its own, so that no connection delays etcd's shutdown.
func (m *member) call(ctx context.Context, f func(context.Context, *clientv3.Client) error) error {
	cl, err := lab.Dial(m.ClientURL, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := f(ctx, cl); err != nil {
		return fmt.Errorf("at %s: %w", m.Name, err)
	}
	return nil
}

func (m *member) status(ctx context.Context) (st *clientv3.StatusResponse, err error) {
	err = m.call(ctx, func(ctx context.Context, cl *clientv3.Client) (err error) {
		st, err = cl.Status(ctx, m.ClientURL)
		return err
	})
	return st, err
}
