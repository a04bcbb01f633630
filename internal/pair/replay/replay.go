package replay

import (
	"bytes"
	"errors"
	"fmt"
	"time"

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
)

// Copy is a copy of a database, open in etcd's code.
type Copy struct {
	Backend backend.Backend
	KV      mvcc.KV
	Cluster *membership.RaftCluster
	applier apply.UberApplier
}

// Space is how many bytes the copy of a database may take, after requests of this total length.
func Space(database, requests int64) uint64 {
	// bbolt writes a changed page to a new place before it uses the old one again.
	return uint64(database + 4*requests + 64<<20)
}

// OnCopy copies src into the empty file at path, and calls use. The file is complete when OnCopy
// returns nil, but not synced. Its consistent_index is that of src, unless use changes it.
func OnCopy(src *member.DBFile, path string, use func(*Copy) error) error {
	return on(path, func(be backend.Backend) error { return copyTo(be, src, schema.AllBuckets) }, use)
}

// OnFile is OnCopy for a file that is a copy already. Its pages are trusted, so this process must
// have written it, or have verified its hash. Unless owner is nil, the file first gets that
// database's members and versions, so that the owner's etcd can start on it.
func OnFile(path string, owner *member.DBFile, use func(*Copy) error) error {
	return on(path, func(be backend.Backend) error {
		if owner == nil {
			return nil
		}
		return adopt(be, owner)
	}, use)
}

func adopt(be backend.Backend, owner *member.DBFile) error {
	buckets := []backend.Bucket{schema.Members, schema.MembersRemoved, schema.Cluster}
	tx := be.BatchTx()
	tx.LockOutsideApply()
	for _, b := range buckets {
		tx.UnsafeDeleteBucket(b)
	}
	tx.UnsafeDelete(schema.Meta, schema.MetaStorageVersionName)
	err := owner.Each(string(schema.Meta.Name()), func(e member.Element) (bool, error) {
		if !bytes.Equal(e.Key, schema.MetaStorageVersionName) {
			return false, nil
		}
		version, err := e.Value()
		tx.UnsafePut(schema.Meta, schema.MetaStorageVersionName, version)
		return true, err
	})
	tx.Unlock()
	be.ForceCommit()
	return errors.Join(err, copyTo(be, owner, buckets))
}

// on opens the file in etcd's code, after prepare has completed it.
func on(path string, prepare func(backend.Backend) error, use func(*Copy) error) (err error) {
	// Where etcd's code cannot continue it ends the process or panics. Here that is an error. Its
	// files stay open then, because it may hold their locks.
	var etcdLog bytes.Buffer
	lines := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "m"})
	lg := zap.New(zapcore.NewCore(lines, zapcore.AddSync(&etcdLog), zap.DPanicLevel),
		zap.WithFatalHook(zapcore.WriteThenPanic))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("etcd's code aborted: %v %s: %w", r, bytes.TrimSpace(etcdLog.Bytes()),
				member.ErrDatabase)
		}
	}()
	cfg := backend.DefaultBackendConfig(lg)
	cfg.Path = path
	cfg.UnsafeNoFsync = true
	// Only this goroutine commits: a panic in one of etcd's own would end the process.
	cfg.BatchInterval = 1 << 62
	be := backend.New(cfg)
	if err := prepare(be); err != nil {
		return errors.Join(err, be.Close())
	}
	c := &Copy{Backend: be, Cluster: membership.NewCluster(lg)}
	c.Cluster.SetBackend(schema.NewMembershipBackend(lg, be))
	c.Cluster.UnsafeLoad()
	// Nobody makes this lessor the primary one, so no lease expires.
	lessor := lease.NewLessor(lg, be, c.Cluster, lease.LessorConfig{})
	// A compaction need not pause for clients. Zero would mean etcd's default.
	c.KV = mvcc.NewStore(lg, be, lessor, mvcc.StoreConfig{CompactionSleepInterval: time.Nanosecond})
	c.applier, err = c.newApplier(lg, lessor)
	if err == nil {
		err = use(c)
	}
	be.ForceCommit()
	lessor.Stop()
	return errors.Join(err, c.KV.Close(), be.Close())
}

func (c *Copy) newApplier(lg *zap.Logger, lessor lease.Lessor) (apply.UberApplier, error) {
	be := c.Backend
	alarms, err := v3alarm.NewAlarmStore(lg, schema.NewAlarmBackend(lg, be))
	if err != nil {
		return nil, err
	}
	tokens, err := auth.NewTokenProvider(lg, "", nil, 0)
	if err != nil {
		return nil, err
	}
	return apply.NewUberApplier(apply.ApplierOptions{
		Logger: lg, Backend: be, KV: c.KV, Lessor: lessor, Cluster: c.Cluster, AlarmStore: alarms,
		AuthStore:  auth.NewAuthStore(lg, schema.NewAuthBackend(lg, be), tokens, 0),
		RaftStatus: noRaft{}, SnapshotServer: noRaft{}, ConsistentIndex: cindex.NewConsistentIndex(be),
		// etcd applies a write that exceeds its quota. It refuses writes once the alarm is in the
		// log.
		QuotaBackendBytesCfg: -1,
	}), nil
}

// Apply applies one request. A request that etcd refuses changes nothing, as for its client.
func (c *Copy) Apply(r *pb.InternalRaftRequest) {
	res := c.applier.Apply(&apply.InternalRaftRequestWrapper{
		InternalRaftRequest: r, SkipRangeExecution: true,
	}, membership.ApplyBoth)
	if res != nil && res.Physc != nil {
		<-res.Physc // a compaction goes on in the background
	}
}

// copyTo writes every element of these buckets into another database. bbolt trusts the pages of
// a file, and some of these may be damaged, so it does not get to see them.
func copyTo(be backend.Backend, src *member.DBFile, buckets []backend.Bucket) error {
	tx := be.BatchTx()
	tx.LockOutsideApply()
	defer tx.Unlock()
	for _, b := range buckets {
		tx.UnsafeCreateBucket(b)
		pending := 0
		err := src.Each(string(b.Name()), func(e member.Element) (bool, error) {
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
func (noRaft) ForceSnapshot()         {}
