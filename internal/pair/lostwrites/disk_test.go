package lostwrites

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"twok/internal/pair/bump"
	pairtoken "twok/internal/pair/token"
)

// This file turns a disk of world_test.go into a member directory, or into endpoints.

// must is for what fails only if the test's own values are malformed.
func must[T []byte | *wal.WAL | *bbolt.DB](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// row is a revision of a key. It is a tombstone if it has no version.
type row struct {
	*mvccpb.KeyValue
	index int // of the entry that made it
}

// keySpace is what etcd makes of a log. It serves as the endpoints too.
type keySpace struct {
	clientv3.KV
	rows                []row
	revision, compacted int64
}

func (e *logged) keyAndValue() (key string, value []byte) {
	if e.token.Present {
		return pairtoken.Key, must(pairtoken.Encode(e.token, fmt.Sprint(e.request)))
	}
	return e.key, []byte(e.value)
}

func keySpaceOf(log []*logged) *keySpace {
	s := &keySpace{revision: 1}
	now := map[string]*mvccpb.KeyValue{}
	var bumps bump.History
	for i, e := range log {
		key, value := e.keyAndValue()
		if e.bump != nil {
			bumps = append(bumps, *e.bump)
			key = bump.Key
			value = must(json.Marshal(bumps))
			s.revision = e.bump.To - 1
			s.compacted = e.bump.To
		}
		old := now[key]
		if key == "" || len(value) == 0 && old.GetVersion() == 0 {
			continue
		}
		s.revision++
		kv := &mvccpb.KeyValue{Key: []byte(key), Value: value, ModRevision: s.revision}
		if len(value) > 0 {
			kv.Version = old.GetVersion() + 1
			kv.CreateRevision = old.GetCreateRevision()
		}
		if kv.Version == 1 {
			kv.CreateRevision = s.revision
		}
		now[key] = kv
		s.rows = append(s.rows, row{kv, i + 1})
	}
	return s
}

// at returns the keys that exist at a revision.
func (s *keySpace) at(revision int64) map[string]row {
	keys := map[string]row{}
	for _, r := range s.rows {
		if r.ModRevision <= revision {
			keys[string(r.Key)] = r
		}
	}
	maps.DeleteFunc(keys, func(_ string, r row) bool { return r.Version == 0 })
	return keys
}

// kept are the rows that the compaction has left.
func (s *keySpace) kept() []row {
	live := s.at(s.compacted)
	return slices.DeleteFunc(slices.Clone(s.rows), func(r row) bool {
		return r.ModRevision <= s.compacted && live[string(r.Key)] != r
	})
}

func (s *keySpace) Get(_ context.Context, key string,
	opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	op := clientv3.OpGet(key, opts...)
	revision := op.Rev()
	switch {
	case revision == 0:
		revision = s.revision
	case revision < s.compacted:
		return nil, rpctypes.ErrCompacted
	case revision > s.revision:
		return nil, rpctypes.ErrFutureRev
	}
	resp := &clientv3.GetResponse{
		Header: &pb.ResponseHeader{ClusterId: worldCluster, Revision: s.revision}}
	keys := s.at(revision)
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		if inRange(k, op.KeyBytes(), op.RangeBytes()) {
			resp.Kvs = append(resp.Kvs, keys[k].KeyValue)
		}
	}
	return resp, nil
}

// save writes a member directory. The WAL lacks the first entries, so many as purged says. The
// database has the given key space, which is that of the entries up to applied.
func (d *disk) save(t *testing.T, purged, applied int, keys *keySpace) string {
	t.Helper()
	dir := t.TempDir()
	if err := errors.Join(d.saveWAL(dir, purged), d.saveDatabase(dir, applied, keys)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func (e *logged) encode(index int) *raftpb.Entry {
	out := &raftpb.Entry{Index: new(uint64(index)), Term: new(e.term),
		Type: raftpb.EntryNormal.Enum()}
	key, value := e.keyAndValue()
	r := &pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: e.request}}
	switch {
	case e.change.NodeID != 0:
		out.Type = raftpb.EntryConfChange.Enum()
		out.Data = must(proto.Marshal(&raftpb.ConfChange{NodeId: new(e.change.NodeID),
			Type: raftpb.ConfChangeType(e.change.Type).Enum()}))
	case len(value) > 0:
		r.Put = &pb.PutRequest{Key: []byte(key), Value: value}
		out.Data = must(proto.Marshal(r))
	case key != "":
		r.DeleteRange = &pb.DeleteRangeRequest{Key: []byte(key)}
		out.Data = must(proto.Marshal(r))
	}
	return out
}

func (d *disk) saveWAL(dir string, purged int) error {
	owner := must(proto.Marshal(&pb.Metadata{NodeID: new(d.id),
		ClusterID: new(uint64(worldCluster))}))
	w := must(wal.Create(zap.NewNop(), filepath.Join(dir, "wal"), owner))
	w.SetUnsafeNoFsync()
	var err error
	if purged > 0 {
		err = w.SaveSnapshot(&walpb.Snapshot{Index: new(uint64(purged)),
			Term: new(d.log[purged-1].term), ConfState: &raftpb.ConfState{Voters: []uint64{d.id}}})
	}
	var entries []*raftpb.Entry
	for i, e := range d.log[purged:] {
		entries = append(entries, e.encode(purged+i+1))
	}
	state := &raftpb.HardState{Term: new(d.term), Commit: new(d.last().Index)}
	segment := filepath.Join(dir, "wal", "0000000000000000-0000000000000000.wal")
	// Reading the space that etcd preallocates would take most of the test's time.
	return errors.Join(err, w.Save(state, entries), w.Close(), os.Truncate(segment, 128<<10))
}

func revisionKey(revision int64) []byte {
	main := binary.BigEndian.AppendUint64(nil, uint64(revision))
	return binary.BigEndian.AppendUint64(append(main, '_'), 0)
}

func (d *disk) saveDatabase(dir string, applied int, keys *keySpace) error {
	buckets := map[string]map[string][]byte{"key": {}, "members": {},
		"meta": {"consistent_index": binary.BigEndian.AppendUint64(nil, uint64(applied))}}
	if keys.compacted > 0 {
		buckets["meta"]["finishedCompactRev"] = revisionKey(keys.compacted)
	}
	for _, r := range keys.kept() {
		key := revisionKey(r.ModRevision)
		if r.Version == 0 {
			key = append(key, 't')
		}
		buckets["key"][string(key)] = must(proto.Marshal(r.KeyValue))
	}
	for id, votes := range (&disk{log: d.log[:applied]}).members() {
		member := fmt.Appendf(nil, `{"id":%d,"isLearner":%t}`, id, !votes)
		buckets["members"][fmt.Sprintf("%x", id)] = member
	}
	if err := os.Mkdir(filepath.Join(dir, "snap"), 0o700); err != nil {
		return err
	}
	db := must(bbolt.Open(filepath.Join(dir, "snap", "db"), 0o600,
		&bbolt.Options{NoSync: true, NoGrowSync: true}))
	err := db.Update(func(tx *bbolt.Tx) error {
		for name, elements := range buckets {
			b, err := tx.CreateBucket([]byte(name))
			if err != nil {
				return err
			}
			for key, value := range elements {
				if err := b.Put([]byte(key), value); err != nil {
					return err
				}
			}
		}
		return nil
	})
	return errors.Join(err, db.Close())
}
