package member

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
)

var (
	// ErrLockLost: the lock of the database was not ours all the time (errLost, ErrReplaced or
	// errReleased say how). What was read is worth nothing. Remedy: take the locks anew.
	ErrLockLost = errors.New("the data directory's lock was lost while reading")
	// ErrDatabase: the database is damaged, or not one of etcd 3.5 to 3.7.
	ErrDatabase = errors.New("the database is damaged: " +
		"let this member rejoin with a fresh copy of the data")
	// ErrInconsistent: the parts of the data directory contradict each other (P6).
	ErrInconsistent = errors.New("the WAL and the database are inconsistent")
)

// errNoBucket: the database has no bucket of that name.
var errNoBucket = errors.New("it does not exist")

// etcd's buckets (server/storage/schema/bucket.go) and keys.
const (
	bucketKey     = "key"
	bucketMeta    = "meta"
	bucketMembers = "members"
	bucketRemoved = "members_removed"
	bucketAlarm   = "alarm"
	keyApplied    = "consistent_index"
	keyTerm       = "term"
	keyConfState  = "confState"
)

// database is what the rules ask of bbolt, copied out of it.
type database struct {
	applied uint64 // consistent_index, 0: nothing was applied yet
	members []etcdapi.Member
	removed []uint64
	corrupt bool // it holds another alarm than NOSPACE
	token   appliedToken
	// revisions are those in the key bucket of a cluster that never had another member, counted up
	// to one more than newClusterRevisions.
	revisions int
	// newest is the highest main revision in the key bucket.
	newest int64
	// appliedLater is the applied index after the log was read beside a running etcd, or zero.
	appliedLater uint64
}

// appliedToken is the newest revision of pairtoken.Key.
type appliedToken struct {
	found bool // there is one and it is no tombstone
	value []byte
	lease int64
	main  int64 // main part of its revision
}

// readDatabase reads the locked database. Errors: ErrLockLost, ErrDatabase.
func readDatabase(lock *Lock) (db database, err error) {
	before := lock.Verify()
	d, err := lock.open()
	if err == nil {
		err = damaged(lock.path, errors.Join(db.read(d.t), d.Close()))
	}
	// The path must name what was read: a member directory that was exchanged meanwhile belongs to
	// another log.
	if lost := cmp.Or(before, lock.Verify()); lost != nil {
		return database{}, fmt.Errorf("read database %s: %w: %w", lock.path, ErrLockLost, lost)
	}
	return db, err
}

func (db *database) read(t *tree) error {
	if err := db.readMembership(t); err != nil {
		return err
	}
	if err := db.readAlarms(t); err != nil {
		return err
	}
	return db.findToken(t)
}

// readMembership reads the members, and the index as of which they are.
func (db *database) readMembership(t *tree) error {
	if err := db.readApplied(t); err != nil {
		return err
	}
	return db.readMembers(t)
}

func (db *database) readApplied(t *tree) error {
	return t.each(bucketMeta, false, func(e Element) (bool, error) {
		if string(e.Key) != keyApplied {
			return false, nil
		}
		v, err := e.Head(9)
		if err == nil && len(v) != 8 {
			err = fmt.Errorf("consistent_index has %d bytes, not 8", e.valueSize)
		}
		if err == nil {
			db.applied = binary.BigEndian.Uint64(v)
		}
		return true, err
	})
}

func (db *database) readMembers(t *tree) error {
	if err := t.each(bucketMembers, false, db.member); err != nil {
		return err
	}
	err := t.each(bucketRemoved, false, func(e Element) (bool, error) {
		id, err := parseMemberKey(e.Key)
		db.removed = append(db.removed, id)
		return false, err
	})
	if err != nil || len(db.members) != 1 || len(db.removed) != 0 {
		return err
	}
	return t.each(bucketKey, true, func(e Element) (bool, error) {
		db.revisions++
		if len(e.Key) >= 8 {
			db.newest = max(db.newest, int64(binary.BigEndian.Uint64(e.Key)))
		}
		if db.newest > newClusterRevisions { // then others were compacted
			db.revisions = newClusterRevisions + 1
		}
		return db.revisions > newClusterRevisions, nil
	})
}

// readAlarms reads the bucket in which each key is an alarm. etcd makes it at its first start.
func (db *database) readAlarms(t *tree) error {
	err := t.each(bucketAlarm, false, func(e Element) (bool, error) {
		var alarm pb.AlarmMember
		if err := proto.Unmarshal(e.Key, &alarm); err != nil {
			return false, fmt.Errorf("%.40q is not an alarm: %w", e.Key, err)
		}
		db.corrupt = db.corrupt || alarm.Alarm != pb.AlarmType_NOSPACE
		return false, nil
	})
	if errors.Is(err, errNoBucket) {
		return nil
	}
	return err
}

// onlyEver says whether no other member than this one was ever added.
func (db *database) onlyEver(id uint64) bool {
	return len(db.members) == 1 && db.members[0].ID == id && len(db.removed) == 0
}

func (db *database) member(e Element) (bool, error) {
	id, err := parseMemberKey(e.Key)
	if err != nil {
		return false, err
	}
	v, err := e.Value()
	if err != nil {
		return false, err
	}
	m := etcdapi.Member{ID: id} // as etcd: the key names it where the value does not
	if err := json.Unmarshal(v, &m); err != nil {
		return false, fmt.Errorf("member %x: %w", id, err)
	}
	if m.ID != id {
		return false, fmt.Errorf("member %x contains the ID %x", id, m.ID)
	}
	db.members = append(db.members, m)
	return false, nil
}

// parseMemberKey reads types.ID.String, hexadecimal without leading zeros.
func parseMemberKey(k []byte) (uint64, error) {
	id, err := strconv.ParseUint(string(k), 16, 64)
	if err != nil || strconv.FormatUint(id, 16) != string(k) || id == 0 {
		return 0, fmt.Errorf("%.40q is not a member ID", k)
	}
	return id, nil
}

const (
	revisionLen = 8 + 1 + 8       // main, '_', sub (etcd server/storage/mvcc/revision.go)
	markedLen   = revisionLen + 1 // and 't': a tombstone
)

// Revision is the key of an element of the key bucket.
type Revision struct {
	Main, Sub int64
	Tombstone bool
}

// revisions visits the key bucket, and checks that its keys are revisions in their order.
func (t *tree) revisions(back bool, visit func(Revision, Element) (stop bool, err error)) error {
	var last []byte
	return t.each(bucketKey, back, func(e Element) (bool, error) {
		k := e.Key
		tombstone := len(k) == markedLen && k[markedLen-1] == 't'
		if (len(k) != revisionLen && !tombstone) || k[8] != '_' || k[0]&0x80 != 0 {
			return false, fmt.Errorf("%.40q is not a revision", k)
		}
		order := bytes.Compare(k[:revisionLen], last)
		if last != nil && (order == 0 || back != (order < 0)) {
			return false, fmt.Errorf("the revisions %x and %x are out of order", last, k)
		}
		last = append(last[:0], k[:revisionLen]...)
		number := binary.BigEndian.Uint64
		return visit(Revision{int64(number(k)), int64(number(k[9:])), tombstone}, e)
	})
}

// keyPrefix begins every mvccpb.KeyValue of pairtoken.Key: field 1, length, key. etcd's
// marshallers, gogo's and Google's, write fields in the order of their numbers.
var keyPrefix = protowire.AppendString(
	protowire.AppendTag(nil, 1, protowire.BytesType), pairtoken.Key)

// findToken scans from the newest revision backwards and compares only the key.
func (db *database) findToken(t *tree) error {
	return t.revisions(true, func(r Revision, e Element) (bool, error) {
		db.newest = max(db.newest, r.Main)
		v, err := e.Head(int64(len(keyPrefix)))
		if err != nil {
			return false, err
		}
		keyFirst := len(v) > 0 && v[0] == keyPrefix[0]
		if keyFirst && !bytes.Equal(v, keyPrefix) {
			return false, nil
		}
		v, err = e.Value()
		if err != nil {
			return false, err
		}
		switch {
		case !keyFirst && !isTokenKey(v):
			return false, nil
		case r.Tombstone:
			return true, nil
		}
		var kv mvccpb.KeyValue
		if err := proto.Unmarshal(v, &kv); err != nil || string(kv.Key) != pairtoken.Key {
			return false, fmt.Errorf("revision %x of %s does not decode: %v",
				e.Key, pairtoken.Key, err)
		}
		db.token = appliedToken{found: true, value: bytes.Clone(kv.Value), lease: kv.Lease,
			main: r.Main}
		return true, nil
	})
}

// isTokenKey decodes the whole value, for a key that is not the first field. No etcd writes that.
func isTokenKey(v []byte) bool {
	var kv mvccpb.KeyValue
	return proto.Unmarshal(v, &kv) == nil && string(kv.Key) == pairtoken.Key
}

// decoded is the token as the rules see it; EntryTerm is not looked for.
func (t appliedToken) decoded() (failover.Token, error) {
	if !t.found {
		return failover.Token{}, nil
	}
	tok, _, err := pairtoken.Decode(t.value)
	if err != nil {
		return failover.Token{Present: true, Bad: true}, err
	}
	if t.lease != 0 {
		tok.Bad = true
		return tok, fmt.Errorf("%s is bound to lease %x: %w", pairtoken.Key, t.lease, pairtoken.ErrBad)
	}
	return tok, nil
}

func (db *database) name(id uint64) string {
	for _, m := range db.members {
		if m.ID == id {
			return m.Name
		}
	}
	return ""
}
