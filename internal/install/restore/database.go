package restore

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/backup"
	"twok/internal/pair/bump"
	"twok/internal/pair/digest"
	"twok/internal/pair/failover"
	"twok/internal/pair/invitation"
	"twok/internal/pair/member"
	pairtoken "twok/internal/pair/token"
)

// The keys that concern the snapshot's members, and not its data. Those of the backups and of the
// bumps are written anew.
var (
	memberKeys     = []string{pairtoken.Key, bump.Key, digest.Key, invitation.Key}
	memberPrefixes = []string{agentreport.Prefix, agentreport.PreferredPrefix, pairtoken.HoldPrefix,
		backup.Prefix}
)

// snapshotFacts is what a restore depends on of a snapshot.
type snapshotFacts struct {
	revision     int64
	version      uint32 // the oldest minor version of etcd that can start on it
	token        failover.Token
	bumps        bump.History
	keyID        string // of the backup key
	hasPasswords bool
	isKubernetes bool
}

// database is a snapshot's, on its way to a member's. It is opened once and read once, because each
// open walks all pages. Its hash was verified, so bbolt may trust them.
type database struct {
	*bolt.DB
	snapshotFacts
	memberRows [][]byte // all revisions of memberKeys and memberPrefixes
}

func openDatabase(path string) (*database, error) {
	file, err := member.OpenDB(path)
	if err != nil {
		return nil, err
	}
	at, err := file.Checkpoint()
	if err := errors.Join(err, file.Close()); err != nil {
		return nil, err
	}
	d := &database{snapshotFacts: snapshotFacts{revision: at.Revision}}
	d.DB, err = bolt.Open(path, 0o600,
		&bolt.Options{NoFreelistSync: true, FreelistType: bolt.FreelistMapType}) // as etcd does
	if err != nil {
		return nil, err
	}
	if err := d.View(d.read); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func (d *database) read(tx *bolt.Tx) error {
	keys := tx.Bucket(schema.Key.Name())
	if keys == nil || tx.Bucket(schema.Meta.Name()) == nil {
		return errors.New("it is not a database of etcd")
	}
	get := func(bucket, key []byte) []byte {
		if b := tx.Bucket(bucket); b != nil {
			return b.Get(key)
		}
		return nil
	}
	d.version = max(etcdapi.Minor(string(get(schema.Meta.Name(), schema.MetaStorageVersionName))),
		etcdapi.Minor(string(get(schema.Cluster.Name(), schema.ClusterClusterVersionKeyName))))
	d.hasPasswords = bytes.Equal(get(schema.Auth.Name(), schema.AuthEnabledKeyName), []byte{1})
	newest := map[string][]byte{} // a deletion has no value
	err := keys.ForEach(func(revision, row []byte) error {
		key := keyOf(row)
		d.isKubernetes = d.isKubernetes || string(key) == "/registry/namespaces/kube-system"
		if !isMemberKey(key) {
			return nil
		}
		d.memberRows = append(d.memberRows, bytes.Clone(revision))
		var kv mvccpb.KeyValue
		err := proto.Unmarshal(row, &kv)
		newest[string(key)] = kv.Value
		return err
	})
	// A value that cannot be decoded counts as absent, which only makes the bump larger.
	d.token, _, _ = pairtoken.Decode(newest[pairtoken.Key])
	d.bumps, _ = bump.Decode(newest[bump.Key])
	d.keyID = string(newest[backup.KeyIDKey])
	return err
}

// keyOf decodes no more of a row than its first field.
func keyOf(row []byte) []byte {
	number, kind, n := protowire.ConsumeTag(row)
	if n < 0 || number != 1 || kind != protowire.BytesType {
		return nil
	}
	key, _ := protowire.ConsumeBytes(row[n:])
	return key
}

func isMemberKey(key []byte) bool {
	if !bytes.HasPrefix(key, []byte("/twok/")) {
		return false
	}
	isPrefix := func(prefix string) bool { return strings.HasPrefix(string(key), prefix) }
	return slices.Contains(memberKeys, string(key)) || slices.ContainsFunc(memberPrefixes, isPrefix)
}

// rewrite makes the database that of a new cluster, in one transaction. It writes the keys at the
// new revision, and schedules the compaction up to there. That is why no deletion needs a row.
func (d *database) rewrite(cluster newCluster, revision int64, keys []*mvccpb.KeyValue) error {
	voters, err := json.Marshal(cluster.voters)
	if err != nil {
		return err
	}
	confState := fmt.Appendf(nil, `{"voters":%s,"auto_leave":false}`, voters)
	at := func(sub int) []byte {
		return mvcc.RevToBytes(mvcc.Revision{Main: revision, Sub: int64(sub)}, mvcc.NewRevBytes())
	}
	return d.Update(func(tx *bolt.Tx) (err error) {
		rows, meta := tx.Bucket(schema.Key.Name()), tx.Bucket(schema.Meta.Name())
		for _, row := range d.memberRows {
			err = errors.Join(err, rows.Delete(row))
		}
		for i, kv := range keys {
			row, marshalErr := proto.Marshal(&mvccpb.KeyValue{Key: kv.Key, Value: kv.Value,
				CreateRevision: revision, ModRevision: revision, Version: 1})
			err = errors.Join(err, marshalErr, rows.Put(at(i), row))
		}
		return errors.Join(err,
			meta.Put(schema.ScheduledCompactKeyName, at(0)),
			meta.Put(schema.MetaConsistentIndexKeyName, binary.BigEndian.AppendUint64(nil, cluster.index)),
			meta.Put(schema.MetaTermKeyName, binary.BigEndian.AppendUint64(nil, cluster.term)),
			meta.Put(schema.MetaConfStateName, confState),
			replaceBucket(tx, schema.Members.Name(), cluster.members),
			replaceBucket(tx, schema.MembersRemoved.Name(), nil))
	})
}

func replaceBucket(tx *bolt.Tx, name []byte, content map[string][]byte) error {
	if tx.Bucket(name) != nil {
		if err := tx.DeleteBucket(name); err != nil {
			return err
		}
	}
	b, err := tx.CreateBucket(name)
	if err != nil {
		return fmt.Errorf("bucket %s: %w", name, err)
	}
	for key, value := range content {
		err = errors.Join(err, b.Put([]byte(key), value))
	}
	return err
}
