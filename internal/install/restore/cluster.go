package restore

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/member"
	"twok/walsurgery"
)

// newCluster is what etcd's restore has made, but for the data.
type newCluster struct {
	walsurgery.Metadata
	voters      []uint64
	index, term uint64
	members     map[string][]byte // the bucket
}

// createCluster has etcd's restore make a member directory in dir, for the first of the members. It
// gets a database without keys, because it would copy the real one and walk its pages four times.
// id is zero for a new cluster.
func createCluster(dir string, members []etcdapi.Member, id uint64) (c newCluster, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("etcd's restore aborted: %v", r)
		}
	}()
	empty := dir + ".db"
	if err := createEmptyDatabase(empty); err != nil {
		return c, err
	}
	var initial []string
	for _, m := range members {
		for _, url := range m.PeerURLs {
			initial = append(initial, m.Name+"="+url)
		}
	}
	cfg := snapshot.RestoreConfig{SnapshotPath: empty, SkipHashCheck: true, OutputDataDir: dir,
		OutputWALDir: dir + ".wal", Name: members[0].Name, PeerURLs: members[0].PeerURLs,
		InitialCluster: strings.Join(initial, ","), InitialClusterToken: arbiter.NewID()}
	lg := zap.NewNop().WithOptions(zap.WithFatalHook(zapcore.WriteThenPanic))
	if err := snapshot.NewV3(lg).Restore(cfg); err != nil {
		return c, fmt.Errorf("etcd's restore: %w", err)
	}
	if id == 0 {
		err = os.Rename(cfg.OutputWALDir, member.WALPath(dir))
	} else {
		err = walsurgery.CopyForCluster(cfg.OutputWALDir, member.WALPath(dir), id)
	}
	if err != nil {
		return c, err
	}
	return readCluster(dir)
}

func createEmptyDatabase(path string) error {
	db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) (err error) {
		for _, b := range schema.AllBuckets {
			err = errors.Join(err, replaceBucket(tx, b.Name(), nil))
		}
		return err
	})
	return errors.Join(err, db.Close())
}

func readCluster(dir string) (c newCluster, err error) {
	c.Metadata, err = walsurgery.ReadMetadata(member.WALPath(dir))
	if err != nil {
		return c, err
	}
	db, err := member.OpenDB(member.DBPath(dir))
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	at, err := db.Checkpoint()
	if err != nil {
		return c, err
	}
	c.index, c.term = at.Index, at.Term
	c.members = map[string][]byte{}
	err = db.Each(string(schema.Members.Name()), func(e member.Element) (bool, error) {
		id, idErr := strconv.ParseUint(string(e.Key), 16, 64)
		value, err := e.Value()
		c.voters = append(c.voters, id)
		c.members[string(e.Key)] = value
		return false, errors.Join(idErr, err)
	})
	slices.Sort(c.voters)
	return c, err
}
