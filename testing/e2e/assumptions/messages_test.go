package assumptions

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/liveappend"
	"twok/testing/lab"
	"twok/walsurgery"
)

// candidate is an ID that no member has.
const candidate = 0xca9d1da7e

// eachRelease runs f on each line that the live takeover is used on.
func eachRelease(t *testing.T, f func(t *testing.T, release string)) {
	t.Parallel()
	releases := lab.Versions()
	if os.Getenv("TWOK_OLDEST") != "" {
		releases = lab.Oldest[1:]
	}
	for _, release := range releases {
		t.Run(release, func(t *testing.T) { f(t, release) })
	}
}

func withTLS(t *testing.T) func(*lab.Config) {
	files, err := lab.NewCA("CA").TLS(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return func(c *lab.Config) { c.TLS = files }
}

// steadyLeader is for a test in which even a busy machine must not cause an election.
func steadyLeader(c *lab.Config) {
	c.Timing = lab.Timing{Heartbeat: 100 * time.Millisecond, Election: 3 * time.Second}
}

// survivor is the member a of a pair without agents. The test sends it what an agent would.
type survivor struct {
	*lab.Pair
	sender liveappend.Sender
	fork   arbiter.Position
	// messages are the vote, the removal and the commit, for the log as prepare has read it.
	messages [3]failover.Action
}

// startWithWrites returns a pair that has acknowledged writes, and none in flight.
func startWithWrites(t *testing.T, release string, options ...func(*lab.Config)) *survivor {
	s := &survivor{Pair: lab.NewPair(t, release, append([]func(*lab.Config){lab.WithoutAgents}, options...)...)}
	s.run()
	return s
}

func (s *survivor) run() {
	s.Helper()
	s.Must(s.Start(s.WaitContext()))
	s.Must(s.WaitServing(s.WaitContext()))
	s.Write()
	s.WaitForWrite("another write")
	s.Writer.Stop()
}

func (s *survivor) inspect() *walsurgery.Log {
	s.Helper()
	log, err := walsurgery.Inspect(zap.NewNop(), filepath.Join(s.Site("a").DataDir, "member", "wal"))
	s.Must(err)
	s.Cleanup(func() { s.Check(log.Close()) })
	return log
}

// prepare reads a's log, and makes the messages from it.
func (s *survivor) prepare() {
	s.Helper()
	log := s.inspect()
	sum := log.Summary()
	dialer := &etcdapi.Dialer{}
	var err error
	dialer.PeerTLS, err = s.Config.TLS.Client()
	s.Must(err)
	s.sender = liveappend.Sender{Dialer: dialer, PeerURL: s.Site("a").PeerURL, Owner: sum.Metadata, Tail: log.Tail()}
	last := arbiter.Position(sum.Last)
	s.fork = arbiter.Position{Index: last.Index + 1, Term: sum.Term + 1}
	s.messages = [3]failover.Action{
		{Kind: failover.SendVote, Term: s.fork.Term, After: last, Candidate: candidate},
		{Kind: failover.SendRemoval, Term: s.fork.Term, After: last, ID: s.ID("b")},
		{Kind: failover.SendCommit, Term: s.fork.Term, After: s.fork},
	}
}

// partition cuts the link, and prepares the messages once neither member has a leader.
func (s *survivor) partition() {
	s.Helper()
	s.CutLink()
	lab.Until(s, "nobody leads", func() bool { return s.Status("a").Leader == 0 && s.Status("b").Leader == 0 })
	s.prepare()
}

// send wants each of the messages to be saved as P31 says.
func (s *survivor) send(messages ...failover.Action) {
	s.Helper()
	for _, m := range messages {
		saved, err := s.sender.Send(s.WaitContext(), m)
		s.Must(err)
		voted := saved.Term == s.fork.Term && saved.Vote == candidate
		if !map[failover.ActionKind]bool{
			failover.SendVote:    voted && saved.Last == m.After,
			failover.SendRemoval: voted && saved.Last == s.fork && saved.Commit < s.fork.Index,
			failover.SendCommit:  saved.Commit >= s.fork.Index,
		}[m.Kind] {
			s.Fatalf("after %v with the fork %v, etcd has saved %+v", m.Kind, s.fork, saved)
		}
	}
}

// trySend sends a message that may get no answer in the WAL, and returns what is saved then.
func (s *survivor) trySend(m failover.Action) (failover.RaftState, error) {
	ctx, cancel := context.WithTimeout(s.Context(), time.Second)
	defer cancel()
	return s.sender.Send(ctx, m)
}

// leadsAlone waits for that, and checks that a has each acknowledged write.
func (s *survivor) leadsAlone() {
	s.Helper()
	lab.Eventually(s, "a writes alone", func(ctx context.Context) error {
		_, err := s.Client("a").Put(ctx, "/alone", "x")
		return err
	})
	r, err := lab.Audit(s.WaitContext(), s.Writer, s.AuditMembers()[:1])
	if err != nil || !r.OK() || r.Acked == 0 {
		s.Fatalf("the audit of a: %s, %v", r, err)
	}
}

func (s *survivor) restart() {
	s.Helper()
	s.Must(s.Site("a").KillEtcd())
	s.Must(s.Site("a").StartEtcd())
}

// The three messages make the same process lead alone. Its watches and leases go on, a write that
// waited for a leader succeeds, and the log has the removal that the offline append would write.
func TestMessagesMakeAMemberLeadAlone(t *testing.T) {
	eachRelease(t, func(t *testing.T, release string) {
		for leader, options := range map[string][]func(*lab.Config){"a": nil, "b": {withTLS(t)}} {
			s := startWithWrites(t, release, options...)
			s.MoveLeader(leader)
			c := s.Client("a")
			lease, err := c.Grant(s.WaitContext(), 600)
			s.Must(err)
			_, err = c.Put(s.WaitContext(), "/leased", "x", clientv3.WithLease(lease.ID))
			s.Must(err)
			watch := c.Watch(s.WaitContext(), "/waiting", clientv3.WithCreatedNotify())
			<-watch
			s.partition()
			waiting := make(chan error, 1)
			go func() {
				_, err := c.Put(s.WaitContext(), "/waiting", "x")
				waiting <- err
			}()
			offline, err := s.inspect().Plan([]uint64{s.messages[1].ID})
			s.Must(err)

			s.send(s.messages[:]...)
			s.Must(<-waiting)
			if w := <-watch; len(w.Events) != 1 {
				t.Errorf("the watch got %+v", w)
			}
			if ttl, err := c.TimeToLive(s.WaitContext(), lease.ID, clientv3.WithAttachedKeys()); err != nil || len(ttl.Keys) != 1 {
				t.Errorf("the lease: %+v, %v", ttl, err)
			}
			s.leadsAlone() // nothing restarts this etcd
			if offline.Fork != walsurgery.Position(s.fork) {
				t.Errorf("the fork is %v, and offline it is %v", s.fork, offline.Fork)
			}
			if !slices.ContainsFunc(slices.Collect(s.inspect().Entries()), func(e walsurgery.Entry) bool {
				return e.Index == offline.Fork.Index && e.Term == offline.Fork.Term && e.Kind == walsurgery.KindConfChange && e.Change.NodeID == offline.Remove[0]
			}) {
				t.Errorf("the log has no removal at %v", s.fork)
			}
		}
	})
}

// A message that is repeated, at once or when the member leads, changes nothing.
func TestMessagesCanBeRepeated(t *testing.T) {
	eachRelease(t, func(t *testing.T, release string) {
		s := startWithWrites(t, release)
		s.partition()
		vote, removal, commit := s.messages[0], s.messages[1], s.messages[2]
		s.send(vote, vote, removal, removal, commit, commit)
		s.leadsAlone()
		term := s.Status("a").RaftTerm
		for _, m := range s.messages {
			_, err := s.trySend(m)
			s.Must(err)
		}
		s.leadsAlone()
		if now := s.Status("a").RaftTerm; now != term {
			t.Errorf("late messages changed the term from %d to %d", term, now)
		}
	})
}

// A member that has a leader does not vote, and neither does one whose log has grown.
func TestMessagesGetNoWrongVote(t *testing.T) {
	eachRelease(t, func(t *testing.T, release string) {
		for _, leader := range lab.Sites {
			s := startWithWrites(t, release, steadyLeader)
			s.MoveLeader(leader)
			_, err := s.Client("a").Put(s.WaitContext(), "/last", "x")
			s.Must(err)
			s.prepare()
			if saved, err := s.trySend(s.messages[0]); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("while %s leads, a has not ignored the request: %+v, %v", leader, saved, err)
			}

			s.prepare()
			stale := s.messages[0]
			lab.Eventually(s, "one more write", func(ctx context.Context) error {
				_, err := s.Client("a").Put(ctx, "/more", "x")
				return err
			})
			s.partition()
			stale.Term = s.fork.Term
			_, err = s.trySend(stale)
			s.Must(err)
			var state walsurgery.HardState
			lab.Until(s, "a has learnt the term", func() bool {
				state = s.inspect().Summary().HardState
				return state.Term == stale.Term
			})
			if state.Vote != 0 {
				t.Errorf("a voted for a shorter log: %+v", state)
			}
		}
	})
}

// The table of safety.md: etcd is killed after each message, and then the link heals.
func TestMessagesAndACrash(t *testing.T) {
	eachRelease(t, func(t *testing.T, release string) {
		for sent := 1; sent <= 3; sent++ {
			s := startWithWrites(t, release)
			s.partition()
			s.send(s.messages[:sent]...)
			s.restart()
			switch sent {
			case 1:
				s.HealLink()
				s.Must(s.WaitServing(s.WaitContext()))
				_, err := s.trySend(s.messages[1]) // void by now
				s.Must(err)
				s.Audit()
			case 2:
				s.HealLink() // only a can be elected, and it commits the removal
				s.leadsAlone()
			case 3:
				s.leadsAlone()
			}
		}
	})
}

// The probe of the check changes nothing, and etcd logs nothing about it.
func TestMessagesOfTheCheck(t *testing.T) {
	eachRelease(t, func(t *testing.T, release string) {
		s := startWithWrites(t, release, withTLS(t), steadyLeader)
		for _, leader := range lab.Sites {
			s.MoveLeader(leader)
			s.Audit() // both have saved the election
			s.prepare()
			before := s.inspect().Summary()
			for range 20 {
				s.Must(s.sender.Probe(s.WaitContext()))
			}
			s.Audit()
			if after := s.inspect().Summary(); after.Term != before.Term || after.Vote != before.Vote {
				t.Errorf("the probes changed %+v to %+v", before.HardState, after.HardState)
			}
		}
		log, err := os.ReadFile(s.Site("a").EtcdLog)
		s.Must(err)
		if line := probeLine.Find(log); line != nil {
			t.Errorf("etcd has logged a probe: %s", line)
		}
		s.sender.Owner.ClusterID++
		if s.sender.Probe(s.WaitContext()) == nil {
			t.Error("the probe passes at a member of another cluster")
		}
	})
}

var probeLine = regexp.MustCompile(`.*(MsgHeartbeatResp.* from 0 |no progress available for 0).*`)

// A leader and a follower forget their leader at once and vote for nobody, so that the three
// messages need not wait for the election timeout. An outdated term changes nothing.
func TestMessagesMakeAMemberStepDown(t *testing.T) {
	eachRelease(t, func(t *testing.T, release string) {
		for _, leader := range lab.Sites {
			s := startWithWrites(t, release, steadyLeader)
			s.MoveLeader(leader)
			s.Audit() // both have saved the election
			s.prepare()
			stepDown := failover.Action{Kind: failover.SendStepDown, Candidate: candidate + 1}
			for _, stepDown.Term = range []uint64{s.fork.Term - 2, s.fork.Term - 1} {
				_, err := s.trySend(stepDown)
				s.Must(err)
			}
			s.Audit()
			if st := s.Status("a"); st.Leader != s.ID(leader) || st.RaftTerm != s.fork.Term-1 {
				t.Fatalf("outdated messages have disturbed the pair: %+v", st)
			}

			s.CutLink()
			stepDown.Term = s.fork.Term
			saved, err := s.sender.Send(s.WaitContext(), stepDown)
			if err != nil || saved.Term != stepDown.Term || saved.Vote != 0 {
				t.Fatalf("while %s leads, a has saved %+v, %v", leader, saved, err)
			}
			s.prepare()
			s.send(s.messages[:]...)
			s.leadsAlone()
		}
	})
}
