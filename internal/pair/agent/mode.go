package agent

import (
	"context"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/daemon"
	"twok/internal/pair/failover"
)

// In the mode observe the agent polls, reads the record, and logs what it would do. It stops no
// etcd and writes neither record nor token nor members, so for the pair it is as if no agent ran
// here. Only a survivor goes on confirming the claim that it made before (P10). In the mode off the
// agent does not ask the arbiter. It still runs a supervised etcd.

// withheldDelay is how long Observe delays the answer to an action that it withholds, because the
// core asks for most of them again at once and reads the record each time.
const withheldDelay = time.Second

// withheld are the actions that the mode observe does not carry out, in words. The others read
// only; Release gives locks back that were never taken, and lets etcd start where no pair exists
// yet.
var withheld = map[failover.ActionKind]string{
	failover.Swap:               "write the record",
	failover.Stop:               "stop etcd",
	failover.Append:             "write the WAL",
	failover.SendStepDown:       "have etcd forget its leader",
	failover.SendVote:           "ask etcd for its vote",
	failover.SendRemoval:        "have etcd append the other member's removal",
	failover.SendCommit:         "have etcd commit that removal",
	failover.Undo:               "undo an append to the WAL",
	failover.Restart:            "restart etcd to fix Raft's voters",
	failover.RepairRaft:         "repair Raft's voters in a snapshot",
	failover.Halt:               "stop the etcd that has handed over",
	failover.RemoveLearner:      "remove a learner from the survivor's member list",
	failover.AddLearner:         "rejoin the survivor as a learner",
	failover.Rewrite:            "give the WAL its new member ID",
	failover.Compare:            "compare this member with the survivor",
	failover.Promote:            "become a voter again",
	failover.WriteToken:         "write the pair token",
	failover.DiscardOldWALs:     "remove older copies of the WAL",
	failover.TransferLeadership: "take over the leadership, because the other member is to be drained",
	failover.RemoveVoter:        "remove the other member, which is to be drained",
	failover.UpdateURLs:         "put this member's new peer URLs into the member list",
}

// executeInMode carries out one action, or says what it would be. The core takes Failed for "not
// done".
func (a *Agent) executeInMode(ctx context.Context, act failover.Action,
	s failover.State) failover.Event {
	would, effect := withheld[act.Kind]
	// Without a confirmation the other member cannot rejoin, and a forced claim finds no sign of life.
	confirms := act.Kind == failover.Swap && act.Purpose == failover.ForConfirm
	// The other member relies on a yes from the time when this agent enforced (P34).
	retracts := act.Purpose == failover.ForRaftNote && s.RaftPast == failover.PastWrong &&
		s.Rec.RaftNoteOf(s.Obs.Member).Etcd != 0
	if a.cfg().Mode != daemon.Observe || !effect || confirms || retracts {
		return a.execute(ctx, act)
	}
	if act.Kind == failover.Stop {
		would += ", to take over"
		if a.cfg().Live {
			would = "try to take over without a restart"
		}
		if s.Phase == failover.Fenced {
			would = "stop etcd and keep it down: " + s.Why.String()
		}
	}
	if act.For == failover.ToRestartRaft {
		would = "restart etcd, because its Raft voters do not match its member list"
	}
	if repeated, ok := a.logLimit.allow("observe "+would, time.Now()); ok {
		a.log.Warn("observing: not done",
			zap.String("would", would), zap.Stringer("phase", s.Phase), zap.Int("repeated", repeated))
	}
	clock.Sleep(ctx, withheldDelay)
	return failover.Event{Kind: act.Kind.Reply(), Outcome: failover.Failed}
}

// heldBack says whether, in Observe, the core's reason is only due to an action that was withheld.
func heldBack(s *failover.State) bool {
	switch s.Why {
	case failover.LockFailed, failover.CatchingUpLog: // no lock is taken, and nothing is compared
		return true
	case failover.NamedOther: // the survivor answers, and would add this member
		return s.Removal != failover.NotRemoved && s.List.OK
	}
	return false
}

// reasonIn is the core's reason as log and metrics name it in a mode.
func reasonIn(m daemon.Mode, s *failover.State) string {
	if m == daemon.Observe && heldBack(s) {
		return failover.ModeObserve.String()
	}
	return s.Why.String()
}
