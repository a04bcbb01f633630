package assumptions

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	etcdapi "twok/internal/etcd/api"
	"twok/testing/lab"
	"twok/walsurgery"
)

// eachVersion runs f with a pair of each version.
func eachVersion(t *testing.T, f func(p *lab.Pair)) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, minor string) {
		f(lab.StartPair(t, minor, lab.WithoutAgents, func(c *lab.Config) {
			// Else a membership change waits until all have been connected for five seconds.
			c.EtcdFlags = []string{"--strict-reconfig-check=false"}
		}))
	})
}

// A member that is SIGKILLed right after a promotion, under load, never has an
// entry in its WAL that was proposed after the promotion was applied without also having a hard
// state that commits the promotion. Were it otherwise, a restart could fall back to
// the configuration in which it commits alone.
func TestPromotionIsDurableBeforeWhatNeedsIt(t *testing.T) {
	eachVersion(t, func(p *lab.Pair) {
		rounds := 4
		if testing.Short() {
			rounds = 1
		}
		// A round shows something if a's log holds entries from after the promotion. It runs the longer
		// after it, the more rounds there were: a busy machine needs the time.
		for round, shown := 0, 0; shown < rounds; round++ {
			if promoteAndKill(p, round) > 0 {
				shown++
			}
			p.Must(p.Site("a").StartEtcd())
		}
	})
}

// promoteAndKill returns how many entries from after the promotion a's WAL holds.
func promoteAndKill(p *lab.Pair, round int) int {
	p.Helper()
	a, b := p.Site("a"), p.Site("b")
	p.Must(p.WaitServing(p.WaitContext()))
	p.MoveLeader("a") // a leader that is removed leaves nobody who knows that it is done
	ca := p.Client("a")
	// b leaves and comes back as an empty learner.
	lab.RemoveMember(p, ca, p.ID("b"))
	p.Must(b.KillEtcd())
	p.Must(os.RemoveAll(b.DataDir))
	learner := lab.AddMember(p, ca, b.AdvertisedPeerURL, true)
	b.EtcdFlags("--initial-cluster-state", "existing")
	p.Must(b.StartEtcd())
	var phase atomic.Value
	phase.Store("before")
	ctx, stop := context.WithCancel(p.Context())
	defer stop()
	for w := range 8 {
		go func() {
			for n := 0; ctx.Err() == nil; n++ {
				wctx, cancel := context.WithTimeout(ctx, time.Second)
				_, _ = ca.Put(wctx, fmt.Sprintf("%s-promotion/%d/%d/%d", phase.Load(), round, w, n), "x") // the outcome does not matter
				cancel()
			}
		}()
	}
	lab.PromoteMember(p, ca, learner)
	phase.Store("after")
	time.Sleep(time.Duration(rand.IntN(15000*(round+1))) * time.Microsecond)
	p.Must(a.KillEtcd())
	stop()

	log, err := walsurgery.Inspect(zap.NewNop(), filepath.Join(a.DataDir, "member", "wal"))
	p.Must(err)
	defer log.Close()
	var promotion uint64
	n := 0
	mark := fmt.Sprintf("after-promotion/%d/", round)
	for e := range log.Entries() {
		if e.Kind == walsurgery.KindConfChange && e.Change.NodeID == learner && strings.Contains(string(e.Change.Context), `"isPromote":true`) {
			promotion = e.Index
		}
		if strings.Contains(string(e.Data), mark) {
			n++
		}
	}
	hs := log.Summary().HardState
	if promotion == 0 {
		p.Fatal("the promotion is not in the WAL, although it was acknowledged")
	}
	if n > 0 && hs.Commit < promotion {
		p.Fatalf("the WAL holds %d entries from after the promotion at %d, but its hard state commits only %d", n, promotion, hs.Commit)
	}
	return n
}

// A member that is restarted without a leader does not open its client port: the
// list that it shows there is never from before it caught up with its own log. Its peer port answers.
func TestClientPortOpensAfterPublication(t *testing.T) {
	eachVersion(t, func(p *lab.Pair) {
		a, b, ca := p.Site("a"), p.Site("b"), p.Client("a")
		p.Must(a.KillEtcd())
		p.Must(b.KillEtcd())
		p.Must(a.StartEtcd())
		d := &etcdapi.Dialer{}
		lab.Eventually(p, "the peer port answers", func(ctx context.Context) error { _, err := d.PeerMembers(ctx, a.PeerURL); return err })
		for range 10 {
			ctx, cancel := context.WithTimeout(p.Context(), 50*time.Millisecond)
			_, err := ca.MemberList(ctx, clientv3.WithSerializable())
			cancel()
			if err == nil {
				p.Fatal("a member restarted without a leader answers on its client port")
			}
		}
		p.Must(b.StartEtcd())
		lab.Eventually(p, "local list", func(ctx context.Context) error {
			l, err := ca.MemberList(ctx, clientv3.WithSerializable())
			if err == nil && len(l.Members) != 2 {
				p.Fatalf("the first local list shows %d members", len(l.Members))
			}
			return err
		})
	})
}

// PreVote is on by default: a member that cannot reach the other one does not
// raise its term.
func TestPreVoteIsOn(t *testing.T) {
	eachVersion(t, func(p *lab.Pair) {
		out, err := exec.CommandContext(p.Context(), p.Config.Etcd.Etcd, "--help").CombinedOutput()
		p.Must(err)
		if !strings.Contains(string(out), "--pre-vote 'true'") {
			p.Error("etcd --help does not say that --pre-vote is true by default")
		}
		p.Must(p.Site("b").SignalEtcd(syscall.SIGSTOP))
		before := p.Status("a")
		lab.Until(p, "a has no leader", func() bool { before = p.Status("a"); return before.Leader == 0 })
		time.Sleep(2 * time.Second) // ten election timeouts, in which nothing is to happen
		st := p.Status("a")
		if st.RaftTerm > before.RaftTerm+1 {
			p.Errorf("the term rose from %d to %d without the other member", before.RaftTerm, st.RaftTerm)
		}
	})
}
