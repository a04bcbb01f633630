package liveappend

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"twok/internal/pair/failover"
)

// noLeader is the sender of the entries. etcd would forward the writes of its clients to any other
// sender, where they are lost. This way they wait, and succeed when the member leads.
const noLeader = 0

// campaignTransfer marks a request for a vote that Raft heeds although it knows a leader.
const campaignTransfer = "CampaignTransfer"

// Message is what an action of a live append sends to the member.
func Message(act failover.Action, member uint64) (*raftpb.Message, error) {
	m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), From: proto.Uint64(noLeader), To: &member,
		Term: &act.Term, Index: &act.After.Index, LogTerm: &act.After.Term}
	entry := &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Term: &act.Term,
		Index: proto.Uint64(act.After.Index + 1)}
	switch act.Kind {
	case failover.SendVote:
		// The candidate has the log that was evaluated, so Raft itself refuses if the log has grown.
		m.Type = raftpb.MsgVote.Enum()
		m.From = &act.Candidate
	case failover.SendStepDown:
		// To Raft this is a candidate with an empty log, which gets no vote. So whenever it arrives, it
		// can only raise the term.
		m.Type = raftpb.MsgVote.Enum()
		m.From = &act.Candidate
		m.Context = []byte(campaignTransfer)
	case failover.SendRemoval:
		// The same bytes as in an offline append.
		removal, err := proto.Marshal(&raftpb.ConfChange{Id: proto.Uint64(0),
			Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: &act.ID})
		if err != nil {
			return nil, fmt.Errorf("encode the removal of %x: %w", act.ID, err)
		}
		entry.Type = raftpb.EntryConfChange.Enum()
		entry.Data = removal
		m.Entries = []*raftpb.Entry{entry}
	case failover.SendCommit:
		// etcd syncs a commit only with an entry. That entry is not committed, as it is not on disk yet.
		m.Commit = &act.After.Index
		m.Entries = []*raftpb.Entry{entry}
	default:
		return nil, fmt.Errorf("%v is not a live append message", act.Kind)
	}
	return m, nil
}
