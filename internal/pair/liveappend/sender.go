package liveappend

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"twok/arbiter"
	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// pollInterval is the pause between two reads of the WAL's end, which cost microseconds.
const pollInterval = time.Millisecond

// Sender sends the messages of one append, and follows the member's WAL.
type Sender struct {
	Dialer  *etcdapi.Dialer
	PeerURL string
	Owner   walsurgery.Metadata
	Tail    *walsurgery.Tail // from the end of the log that the claim was decided on
}

// Send sends one message, and returns what etcd has saved once that answers the message. The result
// is on the disk. After an error the message may still arrive.
func (s Sender) Send(ctx context.Context, act failover.Action) (failover.RaftState, error) {
	m, err := Message(act, s.Owner.MemberID)
	if err != nil {
		return failover.RaftState{}, err
	}
	if err := s.post(ctx, m); err != nil {
		return failover.RaftState{}, err
	}
	for {
		state, last, err := s.Tail.Read()
		if err != nil {
			return failover.RaftState{}, err
		}
		saved := failover.RaftState{Term: state.Term, Vote: state.Vote, Commit: state.Commit,
			Last: arbiter.Position(last)}
		if saved.Answers(act) {
			return saved, s.Tail.Sync()
		}
		if !clock.Sleep(ctx, pollInterval) {
			return failover.RaftState{}, fmt.Errorf("etcd accepted the message but has not saved it: "+
				"its WAL ends at %s in term %d: %w", last, state.Term, context.Cause(ctx))
		}
	}
}

// Probe says whether the member's peer port takes this agent's messages. It sends a response from
// nobody, which etcd's Raft drops without a trace, because it knows no such member.
func (s Sender) Probe(ctx context.Context) error {
	return s.post(ctx, &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(),
		From: proto.Uint64(noLeader), To: &s.Owner.MemberID, Term: proto.Uint64(1)})
}

func (s Sender) post(ctx context.Context, m *raftpb.Message) error {
	body, err := proto.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode %v: %w", m.GetType(), err)
	}
	return s.Dialer.PostRaft(ctx, s.PeerURL, s.Owner.ClusterID, body)
}
