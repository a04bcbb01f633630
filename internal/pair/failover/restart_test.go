package failover

import "testing"

// A silent client port looks like an etcd without a leader until the poller has probed it. An agent
// that starts beside one has seen no partition, and so restarts nothing (P22).
func TestNoRestartAfterTheFirstPolls(t *testing.T) {
	for first, want := range map[EtcdState]bool{EtcdUnreachable: false, EtcdNoLeader: true} {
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
