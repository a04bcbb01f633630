package failover

import "testing"

// A silent client port looks like an etcd without a leader until the poller has probed it. An agent
// that starts beside one has seen no partition, and so restarts nothing (P22).
func TestNoRestartAfterTheFirstPolls(t *testing.T) {
	for first, want := range map[EtcdState]bool{
		EtcdUnknown: false, EtcdUnreachable: false, EtcdNoLeader: true,
	} {
		s := representative(Leaderless)
		s.Phase = Starting
		s, _ = Step(s, Event{Kind: Tick, Obs: obsOf(first)})
		silent := obsOf(EtcdNoLeader)
		silent.PeerReachable = true
		restarted := false
		for range s.P.RestartAfter + s.P.RestartStagger {
			var actions []Action
			s.SiteAction = NoAction
			s, actions = Step(s, Event{Kind: Tick, Obs: silent})
			restarted = restarted || asks(actions, Restart)
		}
		if restarted != want {
			t.Errorf("etcd was in state %d while the other member was silent: restart %t", first, restarted)
		}
	}
}

// An etcd that is still loading its database cannot connect to the other member. It gets the whole
// wait once it is up, or it would be restarted just then, and load everything again.
func TestNoRestartAtTheEndOfASlowStart(t *testing.T) {
	s := representative(Leaderless)
	s.PeerGone = true
	restarts := func(etcd EtcdState, ticks uint32) (restarted bool) {
		o := obsOf(etcd)
		o.PeerReachable = true
		o.Running = true
		for range ticks {
			var actions []Action
			s.SiteAction = NoAction
			s, actions = Step(s, Event{Kind: Tick, Obs: o})
			restarted = restarted || asks(actions, Restart)
		}
		return restarted
	}
	wait := s.P.RestartAfter + s.P.RestartStagger
	same(t, "while it loads", restarts(EtcdUnreachable, wait), false)
	same(t, "when it is up", restarts(EtcdNoLeader, 1), false)
	same(t, "after the wait", restarts(EtcdNoLeader, wait), true)
}
