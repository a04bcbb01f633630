package bump

import (
	"context"
	"encoding/json"
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"twok/internal/pair/member"
	"twok/internal/pair/replay"
	"twok/walsurgery"
)

// applyRequests applies the requests of the log after an index, committed or not, because the
// append commits them all.
func applyRequests(c *replay.Copy, log *walsurgery.Log, applied uint64) error {
	for e := range log.From(applied + 1) {
		if e.Err != nil {
			return e.Err
		}
		if e.Kind != walsurgery.KindNormal {
			continue
		}
		r, err := member.DecodeRequest(e.Data)
		if err != nil {
			return fmt.Errorf("%w: entry %d: %w", ErrUnsupported, e.Index, err)
		}
		// Each member publishes its attributes again when it starts.
		if r != nil && r.ClusterMemberAttrSet == nil {
			c.Apply(r)
		}
	}
	return nil
}

// raise writes Key at the new revision, and schedules the compaction up to there, which etcd
// carries out when it starts. It refuses older revisions from the first moment on.
func raise(lg *zap.Logger, c *replay.Copy, claim Claim, end walsurgery.Position,
	copied *Copied) (Bump, error) {
	found, err := c.KV.Range(context.Background(), []byte(Key), nil, mvcc.RangeOptions{})
	if err != nil {
		return Bump{}, fmt.Errorf("read %s: %w", Key, err)
	}
	var history History
	if len(found.KVs) > 0 {
		history, err = Decode(found.KVs[0].Value)
		if err != nil {
			lg.Warn("starting a new list of earlier forced claims", zap.Error(err))
		}
	}
	b := Bump{Claim: claim, From: found.Rev, To: history.target(found.Rev, claim),
		Index: end.Index, Term: end.Term, Copied: copied}
	kv := &mvccpb.KeyValue{Key: []byte(Key), CreateRevision: b.To, ModRevision: b.To, Version: 1}
	if len(found.KVs) > 0 {
		kv.CreateRevision = found.KVs[0].CreateRevision
		kv.Version += found.KVs[0].Version
	}
	kv.Value, err = json.Marshal(append(history, b))
	if err != nil {
		return Bump{}, err
	}
	row, err := proto.Marshal(kv)
	if err != nil {
		return Bump{}, err
	}
	tx := c.Backend.BatchTx()
	tx.LockOutsideApply()
	defer tx.Unlock()
	tx.UnsafeSeqPut(schema.Key, mvcc.RevToBytes(mvcc.Revision{Main: b.To}, mvcc.NewRevBytes()), row)
	mvcc.UnsafeSetScheduledCompact(tx, b.To)
	return b, nil
}

// markApplied makes the copy the database as of the end of the append.
func markApplied(c *replay.Copy, plan walsurgery.Plan) {
	tx := c.Backend.BatchTx()
	tx.LockOutsideApply()
	defer tx.Unlock()
	schema.UnsafeUpdateConsistentIndexForce(tx, plan.End.Index, plan.End.Term)
	confState := fmt.Appendf(nil, `{"voters":[%d],"auto_leave":false}`, plan.Owner.MemberID)
	tx.UnsafePut(schema.Meta, schema.MetaConfStateName, confState)
}
