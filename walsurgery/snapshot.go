package walsurgery

import (
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/server/v3/etcdserver/api/snap/snappb"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
)

// WithSnapshot ends the append with a snapshot record, in which the owner is the only voter (P18).
// etcd then starts from that snapshot, and sends a new member its database and not its log.
//
// Before the append the caller puts two files into member/snap: that of [Plan.SnapshotFile], and
// the database as of the plan's End, as "<index>.snap.db". etcd does not start without them.
func WithSnapshot() PlanOption {
	return func(p *Plan) { p.Snapshot = true }
}

func (p Plan) confState() *raftpb.ConfState {
	return &raftpb.ConfState{Voters: []uint64{p.Owner.MemberID}, AutoLeave: proto.Bool(false)}
}

func (p Plan) snapshotRecord() *walpb.Snapshot {
	return &walpb.Snapshot{Index: &p.End.Index, Term: &p.End.Term, ConfState: p.confState()}
}

// last is where the log ends after the append.
func (p Plan) last() Position {
	if p.Snapshot {
		return Position{Index: p.End.Index + 1, Term: p.Term}
	}
	return p.End
}

// entryAfterSnapshot ends the log for etcd's reader. A WAL keeps the entries that Raft has
// overwritten, and that reader drops them only for a later entry above its snapshot. Without one it
// would take those above the snapshot for the log.
func (p Plan) entryAfterSnapshot() *raftpb.Entry {
	last := p.last()
	return &raftpb.Entry{Term: &last.Term, Index: &last.Index, Type: raftpb.EntryNormal.Enum()}
}

// SnapshotFile returns the name and the content of the file in member/snap that belongs to the
// plan's snapshot record. data is etcd's v2 store, from which etcd 3.5 reads its members.
func (p Plan) SnapshotFile(data []byte) (name string, content []byte, err error) {
	name = fmt.Sprintf("%016x-%016x.snap", p.End.Term, p.End.Index)
	snapshot, err := proto.Marshal(&raftpb.Snapshot{Data: data, Metadata: &raftpb.SnapshotMetadata{
		Index: &p.End.Index, Term: &p.End.Term, ConfState: p.confState()}})
	if err == nil {
		crc := crc32.Checksum(snapshot, castagnoli)
		content, err = proto.Marshal(&snappb.Snapshot{Crc: &crc, Data: snapshot})
	}
	if err != nil {
		return "", nil, fmt.Errorf("encode the snapshot %s: %w", name, err)
	}
	return name, content, nil
}
