package experiment

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
	"twok/testing/lab/network"
)

// members are etcds without agents, with etcd's own timing, each in a site of its own.
type members struct {
	net   *network.Network
	procs *lab.Processes
	of    map[string]*voter // by name
	audit []lab.AuditMember
}

type voter struct {
	lab.Member
	log   string
	cl    *clientv3.Client
	procs *lab.Processes
	run   *lab.Process
}

func newMembers(ctx context.Context, s *Session, names ...string) (m *members, err error) {
	m = &members{of: map[string]*voter{}}
	defer func() {
		if err != nil {
			err = errors.Join(err, m.close())
		}
	}()
	if m.net, err = network.New(ctx, network.Config{Sites: names}); err != nil {
		return m, err
	}
	if m.procs, err = lab.NewProcesses(m.net.Place()); err != nil {
		return m, err
	}
	var initial []lab.Member
	for _, name := range names {
		dir, host := filepath.Join(s.Dir, name), "http://"+m.net.Host(name)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return m, err
		}
		x := lab.Member{Program: s.Bin.Etcd, Name: name, DataDir: filepath.Join(dir, "data"), ClientURL: host + ":2379", PeerURL: host + ":2380"}
		initial = append(initial, x)
		m.audit = append(m.audit, lab.AuditMember{Name: name, ClientURL: x.ClientURL, PeerURL: x.PeerURL})
	}
	for _, x := range initial {
		x.Initial = initial
		y := &voter{Member: x, log: filepath.Join(s.Dir, x.Name, "etcd.log"), procs: m.procs}
		m.of[x.Name] = y
		if y.cl, err = lab.Dial(x.ClientURL, nil); err != nil {
			return m, err
		}
		if err := y.start(); err != nil {
			return m, err
		}
	}
	for _, x := range m.of {
		if err := lab.WaitServing(ctx, x.cl, x.run); err != nil {
			return m, err
		}
	}
	return m, nil
}

// start starts etcd with more flags.
func (x *voter) start(flags ...string) (err error) {
	x.run, err = x.procs.Start(x.Name, x.log, nil, x.Command(flags...)...)
	return err
}

// leader waits until all agree.
func (m *members) leader(ctx context.Context) (leader string, err error) {
	err = lab.Retry(ctx, "find the leader", func(ctx context.Context) error {
		names, leaders := map[uint64]string{}, map[uint64]bool{}
		for name, x := range m.of {
			try, cancel := context.WithTimeout(ctx, time.Second)
			st, err := x.cl.Status(try, x.ClientURL)
			cancel()
			if err != nil {
				return err
			}
			names[st.Header.MemberId], leaders[st.Leader] = name, true
		}
		for id := range leaders {
			leader = names[id]
		}
		if len(leaders) != 1 || leader == "" {
			return errors.New("the members do not agree")
		}
		return nil
	})
	return leader, err
}

// redundant waits until all n members are voters of each other's lists and the returned one, asked at back, has
// applied what the one asked at front had when it was asked. It returns when that was.
func redundant(ctx context.Context, front, back *clientv3.Client, n int) (time.Time, error) {
	err := lab.Retry(ctx, "wait for full redundancy", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		st, err := front.Status(ctx, front.Endpoints()[0])
		if err != nil {
			return err
		}
		// Linearizable: it waits until this member has applied what is committed now.
		got, err := back.Get(ctx, "/")
		if err != nil {
			return err
		}
		bst, err := back.Status(ctx, back.Endpoints()[0])
		if err != nil {
			return err
		}
		if got.Header.Revision < st.Header.Revision || bst.RaftAppliedIndex < st.RaftAppliedIndex || bst.IsLearner {
			return fmt.Errorf("the returned member has applied %d of %d, learner %t", bst.RaftAppliedIndex, st.RaftAppliedIndex, bst.IsLearner)
		}
		for _, cl := range []*clientv3.Client{front, back} {
			list, err := cl.MemberList(ctx)
			if err != nil {
				return err
			}
			voters := 0
			for _, x := range list.Members {
				if !x.IsLearner {
					voters++
				}
			}
			if voters != n || len(list.Members) != n {
				return fmt.Errorf("%d voters of %d members, not %d", voters, len(list.Members), n)
			}
		}
		return nil
	})
	return time.Now(), err
}

// close ends everything; the directories stay.
func (m *members) close() (err error) {
	if m.procs != nil {
		err = m.procs.Close()
	}
	for _, x := range m.of {
		if x.cl != nil {
			err = errors.Join(err, x.cl.Close())
		}
	}
	if m.net != nil {
		err = errors.Join(err, m.net.Close())
	}
	return err
}

// withMembers starts members and hands them to f. Their data directories go if it succeeds; logs stay.
func (s *Session) withMembers(ctx context.Context, names []string, f func(m *members, leader string) error) error {
	m, err := newMembers(ctx, s, names...)
	if err != nil {
		return err
	}
	leader, err := m.leader(ctx)
	if err == nil {
		err = f(m, leader)
	}
	if err = errors.Join(err, m.close()); err != nil {
		return err
	}
	for _, x := range m.of {
		err = errors.Join(err, os.RemoveAll(x.DataDir), os.RemoveAll(x.DataDir+".replaced"))
	}
	return err
}

// readd brings a member back as etcd's documentation says: its old data aside, added as a learner, promoted.
func (x *voter) readd(ctx context.Context, survivor *voter) error {
	if err := os.Rename(x.DataDir, x.DataDir+".replaced"); err != nil {
		return err
	}
	var id uint64
	err := lab.Retry(ctx, "add "+x.Name, func(ctx context.Context) error {
		added, err := survivor.cl.MemberAddAsLearner(ctx, []string{x.PeerURL})
		if err == nil {
			id = added.Member.ID
		}
		return err
	})
	if err != nil {
		return err
	}
	x.Joins = true
	if err := x.start(); err != nil {
		return err
	}
	return lab.Retry(ctx, "promote "+x.Name, func(ctx context.Context) error {
		_, err := survivor.cl.MemberPromote(ctx, id)
		return err
	})
}
