package walsurgery

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
)

func parseMetadata(raw []byte) (Metadata, error) {
	var m etcdserverpb.Metadata
	if err := proto.Unmarshal(raw, &m); err != nil {
		return Metadata{}, unexpected("metadata does not decode: %v", err)
	}
	if m.GetNodeID() == 0 {
		return Metadata{}, unexpected("metadata has no member ID")
	}
	return Metadata{MemberID: m.GetNodeID(), ClusterID: m.GetClusterID()}, nil
}

// parseEntry reads the head of a raftpb.Entry as protobuf does, into a span of one entry.
func parseEntry(b []byte) (span, error) {
	e := span{count: 1, bytes: len(b)}
	var typ uint64
	var data []byte
	for len(b) > 0 {
		num, wt, n := protowire.ConsumeTag(b)
		if n < 0 {
			return e, protowire.ParseError(n)
		}
		b = b[n:]
		if wt == protowire.VarintType && num >= 1 && num <= 3 {
			v, n := protowire.ConsumeVarint(b)
			if n < 0 {
				return e, protowire.ParseError(n)
			}
			switch num {
			case 1:
				typ = v
			case 2:
				e.term = v
			case 3:
				e.index = v
			}
			b = b[n:]
			continue
		}
		n = protowire.ConsumeFieldValue(num, wt, b)
		if n < 0 {
			return e, protowire.ParseError(n)
		}
		if num == 4 && wt == protowire.BytesType {
			data, _ = protowire.ConsumeBytes(b)
		}
		b = b[n:]
	}
	switch typ {
	case uint64(raftpb.EntryNormal):
		e.kind = KindNormal
	case uint64(raftpb.EntryConfChange):
		e.kind = KindConfChange
		if _, err := parseChange(data); err != nil {
			e.kind = KindOther
		}
	default:
		e.kind = KindOther
	}
	return e, nil
}

// parseChange decodes a V1 change.
func parseChange(b []byte) (Change, error) {
	var cc raftpb.ConfChange
	if err := proto.Unmarshal(b, &cc); err != nil {
		return Change{}, unexpected("membership change does not decode: %v", err)
	}
	if t := cc.GetType(); t < raftpb.ConfChangeAddNode || t > raftpb.ConfChangeAddLearnerNode {
		return Change{}, unexpected("membership change of unknown type %d", t)
	}
	c := Change{Type: ChangeType(cc.GetType()), NodeID: cc.GetNodeId(), ID: cc.GetId()}
	if len(cc.Context) > 0 {
		c.Context = slices.Clone(cc.Context)
	}
	return c, nil
}

// decode fills in the content of e, which is of KindOther until then, from the encoded entry.
func (e *Entry) decode(kind EntryKind, b []byte) {
	var pb raftpb.Entry
	if err := proto.Unmarshal(b, &pb); err != nil {
		e.Err = unexpected("entry %d does not decode: %v", e.Index, err)
		return
	}
	switch kind {
	case KindNormal:
		e.Kind, e.Data = KindNormal, pb.Data
	case KindConfChange:
		c, err := parseChange(pb.Data)
		if err != nil {
			e.Data, e.Err = pb.Data, fmt.Errorf("entry %d: %w", e.Index, err)
			return
		}
		e.Kind, e.Change = KindConfChange, c
	default:
		e.Data, e.Err = pb.Data, unexpected(
			"entry %d is of type %s or holds a change that does not decode", e.Index, pb.GetType())
	}
}
