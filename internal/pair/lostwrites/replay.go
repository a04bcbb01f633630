package lostwrites

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/auth"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3alarm"
	"go.etcd.io/etcd/server/v3/etcdserver/apply"
	"go.etcd.io/etcd/server/v3/etcdserver/cindex"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"twok/internal/pair/member"
	"twok/walsurgery"
)

// changesData says whether a request may change keys, leases, users, roles or alarms.
func changesData(r *pb.InternalRaftRequest) bool {
	return r != nil && r.ClusterVersionSet == nil && r.ClusterMemberAttrSet == nil &&
		r.DowngradeInfoSet == nil && r.DowngradeVersionTest == nil
}

// unapplied is the length of the requests that are in the log and not yet in the database.
func (d *dir) unapplied() int64 {
	n := int64(0)
	for e := range d.log.From(d.applied + 1) {
		r, err := member.DecodeRequest(e.Data)
		if err == nil && e.Kind == walsurgery.KindNormal && changesData(r) {
			n += int64(len(e.Data))
		}
	}
	return n
}

// replay copies the database into copyDir, lets etcd's own code apply the rest of the log to the
// copy, and puts the copy in the place of d.db. The copy has no name, so it is gone when this
// process ends, for whatever reason. length is that of the requests.
func (d *dir) replay(copyDir string, length int64) error {
	st, err := os.Stat(filepath.Join(d.path, "snap", "db"))
	if err != nil {
		return err
	}
	// bbolt writes a changed page to a new place before it uses the old one again.
	if err := walsurgery.SpaceFor(copyDir, uint64(st.Size()+4*length+64<<20)); err != nil {
		return err
	}
	f, err := os.CreateTemp(copyDir, "twok-lost-writes-")
	if err != nil {
		return err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return err
	}
	path := fmt.Sprintf("/proc/self/fd/%d", f.Fd())
	if err := d.applyTo(path); err != nil {
		return err
	}
	db, err := member.OpenDB(path)
	if err != nil {
		return err
	}
	d.db, db = db, d.db
	return db.Close()
}

// applyTo fills the empty file at path with the database as it is after the whole log, and notes in
// d.later which entry made which revision.
func (d *dir) applyTo(path string) (err error) {
	// Where etcd's code cannot continue it ends the process or panics. Here that is an error. Its
	// files stay open then, because it may hold their locks.
	var etcdLog bytes.Buffer
	lines := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "m"})
	lg := zap.New(zapcore.NewCore(lines, zapcore.AddSync(&etcdLog), zap.DPanicLevel),
		zap.WithFatalHook(zapcore.WriteThenPanic))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("etcd's code gave up: %v %s: %w", r, bytes.TrimSpace(etcdLog.Bytes()),
				member.ErrDatabase)
		}
	}()
	cfg := backend.DefaultBackendConfig(lg)
	cfg.Path = path
	cfg.UnsafeNoFsync = true
	// Only this goroutine commits: a panic in one of etcd's own would end the process.
	cfg.BatchInterval = 1 << 62
	be := backend.New(cfg)
	if err := d.copyTo(be); err != nil {
		return errors.Join(err, be.Close())
	}
	cluster := membership.NewCluster(lg)
	// Nobody makes this lessor the primary one, so no lease expires.
	lessor := lease.NewLessor(lg, be, cluster, lease.LessorConfig{})
	kv := mvcc.NewStore(lg, be, lessor, mvcc.StoreConfig{})
	alarms, err := v3alarm.NewAlarmStore(lg, schema.NewAlarmBackend(lg, be))
	if err != nil {
		return err
	}
	tokens, err := auth.NewTokenProvider(lg, "", nil, 0)
	if err != nil {
		return err
	}
	applier := apply.NewUberApplier(apply.ApplierOptions{
		Logger: lg, Backend: be, KV: kv, Lessor: lessor, Cluster: cluster, AlarmStore: alarms,
		AuthStore:  auth.NewAuthStore(lg, schema.NewAuthBackend(lg, be), tokens, 0),
		RaftStatus: noRaft{}, ConsistentIndex: cindex.NewConsistentIndex(be),
		// etcd applies a write that exceeds its quota. It refuses writes once the alarm is in the
		// log.
		QuotaBackendBytesCfg: -1,
	})
	d.replayedBy = map[int64]uint64{}
	for e := range d.log.From(d.applied + 1) {
		if e.Data == nil && e.Err != nil {
			return e.Err
		}
		r, err := member.DecodeRequest(e.Data)
		switch {
		case e.Kind == walsurgery.KindConfChange:
			continue
		case e.Kind != walsurgery.KindNormal || err != nil:
			d.firstUndecoded = cmp.Or(d.firstUndecoded, e.Index)
			continue
		case !changesData(r):
			continue
		}
		before := kv.Rev()
		// An error is what the client got. Such a request changed nothing.
		res := applier.Apply(&apply.InternalRaftRequestWrapper{
			InternalRaftRequest: r, SkipRangeExecution: true,
		}, membership.ApplyBoth)
		if res != nil && res.Physc != nil {
			<-res.Physc // a compaction goes on in the background
		}
		if kv.Rev() > before {
			d.replayedBy[kv.Rev()] = e.Index
		}
	}
	be.ForceCommit()
	lessor.Stop()
	return errors.Join(kv.Close(), be.Close())
}

// copyTo writes every element of the database into a new one. bbolt trusts the pages of a file, and
// some of these may be damaged, so it does not get to see them.
func (d *dir) copyTo(be backend.Backend) error {
	tx := be.BatchTx()
	tx.LockOutsideApply()
	defer tx.Unlock()
	for _, b := range schema.AllBuckets {
		tx.UnsafeCreateBucket(b)
		pending := 0
		err := d.db.Each(string(b.Name()), func(e member.Element) (bool, error) {
			v, err := e.Value()
			if err != nil {
				return false, err
			}
			tx.UnsafeSeqPut(b, bytes.Clone(e.Key), v)
			pending += len(v)
			if pending > 64<<20 {
				tx.Unlock()
				tx.Commit()
				tx.LockOutsideApply()
				pending = 0
			}
			return false, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// noRaft stands for the Raft of a member that does not run. etcd puts its answers into replies.
type noRaft struct{}

func (noRaft) MemberID() types.ID     { return 0 }
func (noRaft) Leader() types.ID       { return 0 }
func (noRaft) CommittedIndex() uint64 { return 0 }
func (noRaft) AppliedIndex() uint64   { return 0 }
func (noRaft) Term() uint64           { return 0 }
