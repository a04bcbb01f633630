package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/testing/lab"
	"twok/walsurgery"
)

// slow is an election timeout that no test waits for.
const slow = "--election-timeout=50000"

// seenEtcd knows whether somebody has seen a running process.
type seenEtcd struct {
	etcdprocess.Etcd
	seen atomic.Bool
}

func (e *seenEtcd) Process() etcdprocess.Process {
	p := e.Etcd.Process()
	if p.Running {
		e.seen.Store(true)
	}
	return p
}

// campaigner is an agent that has what a campaign needs, for one member.
func campaigner(t *testing.T, n *lab.Node) *Agent {
	t.Helper()
	etcd, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: n.DataDir, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	return &Agent{executor: executor{config: inForce(Config{PeerURL: n.PeerURL, Etcd: &seenEtcd{Etcd: etcd}}), log: zap.NewNop(), hooks: noHooks{}}}
}

// survivor makes a pair, writes to it, and appends the removal of the second member to the log of
// the first.
func survivor(t *testing.T, minor string) (*lab.Node, campaign) {
	t.Helper()
	ns := lab.NewNodes(t, minor, 2)
	for _, n := range ns {
		n.Start()
	}
	c := ns[0].Serving()
	for i := range 300 { // Raft hands a log of more than a megabyte over in parts
		if _, err := c.Put(t.Context(), fmt.Sprint("k", i), strings.Repeat("v", 8<<10)); err != nil {
			t.Fatal(err)
		}
	}
	ms, err := c.MemberList(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var other uint64
	for _, m := range ms.Members {
		if m.ID != ms.Header.MemberId {
			other = m.ID
		}
	}
	for _, n := range ns {
		n.Kill()
	}
	l, err := walsurgery.Open(zap.NewNop(), filepath.Join(ns[0].DataDir, "member", "wal"))
	if err != nil {
		t.Fatal(err)
	}
	plan, err := l.Plan([]uint64{other})
	if err != nil {
		t.Fatal(err)
	}
	err = l.Apply(plan)
	alone := campaignAfter(plan, l)
	if err := errors.Join(err, l.Close()); err != nil {
		t.Fatal(err)
	}
	return ns[0], *alone
}

// TestCampaign: a survivor leads by the agent's messages, long before its own election timeout.
func TestCampaign(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, minor string) {
		n, alone := survivor(t, minor)
		n.Start(slow)
		if err := campaigner(t, n).campaign(lab.Context(t), alone); err != nil {
			t.Fatal(err)
		}
		n.Serving()
		log, err := os.ReadFile(n.Log)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Contains(log, []byte("received MsgTimeoutNow")) {
			t.Error("etcd waited for its election timeout")
		}
	})
}

// TestNoCampaign: nothing is sent to a member that is not alone, nor to another process than the
// first.
func TestNoCampaign(t *testing.T) {
	n, alone := survivor(t, "3.7")
	a := campaigner(t, n)
	crowded := alone
	crowded.owner.MemberID++ // no list shows this one alone
	n.Start(slow)
	ended := make(chan error, 1)
	go func() { ended <- a.campaign(lab.Context(t), crowded) }()
	lab.Until(t, "the agent has seen the process", a.cfg().Etcd.(*seenEtcd).seen.Load)
	lab.Until(t, "etcd lists itself alone", func() bool {
		ms, err := a.cfg().Dialer.PeerMembers(t.Context(), n.PeerURL)
		return err == nil && len(ms) == 1
	})
	n.Kill()
	n.Start(slow)
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "started again") {
		t.Errorf("after another start of etcd: %v", err)
	}
	if ok, err := alone.tail.Reached(alone.term + 1); ok || err != nil {
		t.Errorf("etcd was sent a new term: %t, %v", ok, err)
	}
}

// TestCampaignWaitsForItsRemoval: an etcd that is alone by an earlier removal gets no message.
// etcd 3.5 passes through that state when it replays a log with several failovers.
func TestCampaignWaitsForItsRemoval(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, minor string) {
		n, later := survivor(t, minor)
		later.removed++ // a member whose removal etcd has not come to
		a := campaigner(t, n)
		n.Start(slow)
		lab.Until(t, "etcd lists itself alone", func() bool {
			ms, err := a.cfg().Dialer.PeerMembers(t.Context(), n.PeerURL)
			return err == nil && len(ms) == 1
		})
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if err := a.campaign(ctx, later); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the campaign did not wait: %v", err)
		}
		if ok, err := later.tail.Reached(later.term + 1); ok || err != nil {
			t.Errorf("etcd was sent a new term: %t, %v", ok, err)
		}
	})
}

// TestHasNotRemoved: the question about a member that is still there opens no stream in its name.
func TestHasNotRemoved(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, minor string) {
		ns := lab.NewNodes(t, minor, 2)
		for _, n := range ns {
			n.Start()
		}
		ms, err := ns[0].Serving().MemberList(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		ns[1].Kill() // or its own stream would replace and end ours
		for _, m := range ms.Members {
			// The answer of an open stream would never end.
			gone, err := new(etcdapi.Dialer).HasRemoved(lab.Context(t), ns[0].PeerURL, ms.Header.ClusterId, m.ID)
			if gone || err != nil {
				t.Errorf("member %x: %t, %v", m.ID, gone, err)
			}
		}
	})
}
