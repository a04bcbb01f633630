package member

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// stopped is one member of a pair that was stopped in order, with a token in it.
func stopped(t *testing.T) *pair {
	t.Helper()
	t.Parallel()
	p := startPair(t, "3.7")
	p.put(p.encode(p.token(1))) // revision 2
	_, err := p.Client(p.leader).Put(p.WaitContext(), "later", "x")
	p.Must(err)
	p.stop()
	return p
}

// tryRead is Read without expectations.
func (p *pair) tryRead(site string, between func(*Lock)) (failover.Data, error) {
	p.Helper()
	lock, log := p.open(site)
	if between != nil {
		between(lock)
	}
	d, err := Read(lock, log, 0)
	p.Must(errors.Join(log.Close(), lock.Release()))
	return d, err
}

// database is the file of a site's database without the megabytes at its end that were never used.
func (p *pair) database(site string) []byte {
	p.Helper()
	b, err := os.ReadFile(DBPath(p.Site(site).DataDir))
	p.Must(err)
	return b[:(len(bytes.TrimRight(b, "\x00"))+4095)&^4095]
}

// reader returns a function that reads a site with these bytes as its database; nil: with what is
// there. One lock and one log serve for all, since the file keeps its inode.
func (p *pair) reader(site string) func(db []byte) (failover.Data, error) {
	p.Helper()
	lock, log := p.open(site)
	p.Cleanup(func() { p.Check(errors.Join(log.Close(), lock.Release())) })
	return func(db []byte) (failover.Data, error) {
		if db != nil {
			p.Must(os.WriteFile(DBPath(p.Site(site).DataDir), db, 0o600))
		}
		return Read(lock, log, 0)
	}
}

// Whatever is wrong with the database, the reading ends with a named problem, and
// never takes the agent with it.
func TestDamagedDatabase(t *testing.T) {
	p := stopped(t)
	path := DBPath(p.Site("a").DataDir)
	whole := p.database("a")
	read := p.reader("a")
	good, err := read(whole)
	p.Must(err)
	for _, c := range []struct {
		name string
		data []byte
	}{
		{"empty", []byte{}},
		{"one page", whole[:4096]},
		{"metadata only", whole[:2*4096]},
		{"four pages", whole[:4*4096]},
		{"cut in the middle of what is used", whole[:len(whole)/2]},
		{"something else", bytes.Repeat([]byte("etcd"), 100_000)},
		{"zeros", make([]byte, len(whole))},
		{"no pages behind the metadata", append(bytes.Clone(whole[:2*4096]), make([]byte, len(whole)-2*4096)...)},
		{"garbage behind the metadata", append(bytes.Clone(whole[:2*4096]), bytes.Repeat([]byte{0xff}, len(whole)-2*4096)...)},
	} {
		d, err := read(c.data)
		if d.Problem != failover.DataUnreadable || !errors.Is(err, ErrDatabase) || d.Member != p.ids["a"] || d.Last != good.Last {
			t.Errorf("%s: problem %s, %v, %+v", c.name, d.Problem, err, d)
		}
	}

	// Random damage. bbolt's pages have no checksum, so that some of it cannot be
	// noticed; but a reading ends, and a problem comes with its reason.
	p.Must(os.WriteFile(path, whole, 0o600))
	rnd := rand.New(rand.NewPCG(1, 2))
	found := 0
	for range 1000 {
		data := bytes.Clone(whole)
		for range 1 + rnd.IntN(8) {
			at := rnd.IntN(len(whole))
			if rnd.IntN(2) == 0 { // the heads of pages and elements matter most
				at = at&^4095 | rnd.IntN(64)
			}
			data[at] ^= byte(1 + rnd.IntN(255))
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		p.Must(err)
		_, err = f.WriteAt(data, 0)
		p.Must(errors.Join(err, f.Close()))
		d, err := read(nil)
		switch {
		case d.Problem == failover.DataUnreadable:
			if err == nil {
				t.Errorf("problem %s without an error", d.Problem)
			}
			found++
		case d.Problem != failover.None:
			t.Errorf("problem %s: %v", d.Problem, err)
		}
	}
	t.Logf("%d of 1000 damaged databases were refused", found)
	if found < 100 {
		t.Error("hardly any damage was found: was anything damaged?")
	}
	if d, err := read(whole); err != nil || d != good {
		t.Errorf("put back: %+v, %v", d, err)
	}
}

// edit changes a database behind etcd's back.
func (p *pair) edit(path string, fn func(tx *bbolt.Tx) error) {
	p.Helper()
	db, err := bbolt.Open(path, 0o600, nil)
	p.Must(err)
	p.Must(errors.Join(db.Update(fn), db.Close()))
}

func TestWrongDatabase(t *testing.T) {
	p := stopped(t)
	whole := p.database("a")
	read := p.reader("a")
	good, err := read(whole)
	p.Must(err)
	if good.Problem != failover.None || !good.Token.Present {
		t.Fatalf("%+v", good)
	}
	setApplied := func(v []byte) func(tx *bbolt.Tx) error {
		return func(tx *bbolt.Tx) error { return tx.Bucket([]byte(bucketMeta)).Put([]byte(keyApplied), v) }
	}
	index := func(i uint64) []byte { return binary.BigEndian.AppendUint64(nil, i) }
	self := fmt.Appendf(nil, "%x", p.ids["a"])
	revision := func(main uint64) []byte {
		return append(append(index(main), '_'), index(0)...)
	}
	kv := func(m *mvccpb.KeyValue) []byte {
		b, err := proto.Marshal(m)
		p.Must(err)
		return b
	}
	put := func(rev, value []byte) func(tx *bbolt.Tx) error {
		return func(tx *bbolt.Tx) error { return tx.Bucket([]byte(bucketKey)).Put(rev, value) }
	}
	is := func(r failover.Reason, target error) func(failover.Data, error) bool {
		return func(d failover.Data, err error) bool { return d.Problem == r && errors.Is(err, target) }
	}
	unreadable, insane := is(failover.DataUnreadable, ErrDatabase), is(failover.DataUnreadable, ErrInconsistent)
	for _, c := range []struct {
		name string
		edit func(tx *bbolt.Tx) error
		want func(failover.Data, error) bool
	}{
		{"applied beyond the log's end", setApplied(index(good.Last.Index + 1)), insane},
		{"applied at the log's end", setApplied(index(good.Last.Index)), func(d failover.Data, err error) bool {
			return err == nil && d.Problem == failover.None && d.Applied == good.Last.Index
		}},
		{"nothing applied, but members", setApplied(index(0)), insane},
		{"no consistent_index", func(tx *bbolt.Tx) error { return tx.Bucket([]byte(bucketMeta)).Delete([]byte(keyApplied)) }, insane},
		{"a short consistent_index", setApplied([]byte{1}), unreadable},
		{"no members bucket", func(tx *bbolt.Tx) error { return tx.DeleteBucket([]byte(bucketMembers)) }, unreadable},
		{"no key bucket", func(tx *bbolt.Tx) error { return tx.DeleteBucket([]byte(bucketKey)) }, unreadable},
		{"no members", func(tx *bbolt.Tx) error {
			return errors.Join(tx.DeleteBucket([]byte(bucketMembers)), func() error { _, err := tx.CreateBucket([]byte(bucketMembers)); return err }())
		}, insane},
		{"a member that is no JSON", func(tx *bbolt.Tx) error { return tx.Bucket([]byte(bucketMembers)).Put(self, []byte("x")) }, unreadable},
		{"a member under another's ID", func(tx *bbolt.Tx) error {
			return tx.Bucket([]byte(bucketMembers)).Put(self, tx.Bucket([]byte(bucketMembers)).Get(fmt.Appendf(nil, "%x", p.ids["b"])))
		}, unreadable},
		{"a member whose key is no ID", func(tx *bbolt.Tx) error { return tx.Bucket([]byte(bucketMembers)).Put([]byte("me"), []byte("{}")) }, unreadable},
		{"not a member itself", func(tx *bbolt.Tx) error { return tx.Bucket([]byte(bucketMembers)).Delete(self) }, func(d failover.Data, err error) bool {
			return err == nil && !d.Confs.Self && d.Name == "" && d.Confs.Applied.Count == 1
		}},
		{"a key that is no revision", put([]byte("\x00junk"), nil), unreadable},
		{"the newest key is no revision", put([]byte("zzz"), nil), unreadable},
		{"a newer token, unreadable", put(revision(1<<40), append(bytes.Clone(keyPrefix), 0x2a, 0x7f)), unreadable},
		{"a newer token, key not first", put(revision(1<<40), append(kv(&mvccpb.KeyValue{Value: []byte("x")}), kv(&mvccpb.KeyValue{Key: []byte(pairtoken.Key)})...)),
			func(d failover.Data, err error) bool {
				return d.Problem == failover.None && d.Token.Bad && errors.Is(err, pairtoken.ErrBad)
			}},
		{"a newer tombstone", put(append(revision(1<<40), 't'), kv(&mvccpb.KeyValue{Key: []byte(pairtoken.Key)})),
			func(d failover.Data, err error) bool { return err == nil && !d.Token.Present && !d.Token.Bad }},
	} {
		path := filepath.Join(t.TempDir(), "db")
		p.Must(os.WriteFile(path, whole, 0o600))
		p.edit(path, c.edit)
		edited, err := os.ReadFile(path)
		p.Must(err)
		if d, err := read(edited); !c.want(d, err) {
			t.Errorf("%s: problem %s, %v, %+v", c.name, d.Problem, err, d)
		}
	}

	// Revisions that do not descend: the scan must not be led in circles.
	swapped := bytes.ReplaceAll(whole, revision(2), revision(200))
	if bytes.Equal(swapped, whole) {
		t.Fatal("no revision 2 in the file")
	}
	if d, err := read(swapped); !unreadable(d, err) {
		t.Errorf("revisions out of order: problem %s, %v, %+v", d.Problem, err, d)
	}

	// A database beside another member's log.
	if d, err := read(p.database("b")); err != nil || d.Member != p.ids["a"] || d.Name != "a" {
		t.Errorf("the other member's database, which holds the same: %+v, %v", d, err)
	}
}

// The additions of the two first members are the log's first entries. With only
// the first one applied, the second is in the tail: it counts, unless its ID was removed before.
func TestRemovedStaysRemoved(t *testing.T) {
	p := stopped(t)
	first, second := p.ids["a"], p.ids["b"]
	site := "a"
	if first > second { // etcd adds them in the order of their IDs
		first, second, site = second, first, "b"
	}
	id, path := fmt.Appendf(nil, "%x", second), DBPath(p.Site(site).DataDir)
	p.edit(path, func(tx *bbolt.Tx) error {
		return errors.Join(tx.Bucket([]byte(bucketMembers)).Delete(id),
			tx.Bucket([]byte(bucketMeta)).Put([]byte(keyApplied), binary.BigEndian.AppendUint64(nil, 1)))
	})
	d, err := p.tryRead(site, nil)
	if want := (failover.Voters{Count: 1, IDs: [2]uint64{first}}); err != nil || d.Confs.Applied != want || d.Confs.Others != 1 || d.Confs.Other != second || !d.Confs.AnyAlone {
		t.Errorf("the second addition in the tail: %+v, %v", d.Confs, err)
	}
	p.edit(path, func(tx *bbolt.Tx) error { return tx.Bucket([]byte(bucketRemoved)).Put(id, []byte("removed")) })
	d, err = p.tryRead(site, nil)
	if err != nil || d.Confs.Others != 0 || !d.Confs.Self || d.Confs.Remove[0] != 0 {
		t.Errorf("and it was removed: %+v, %v", d.Confs, err)
	}
}

func TestReadLosesTheLock(t *testing.T) {
	p := stopped(t)
	dir := p.Site("a").DataDir
	lost := func(name string, cause error, between func(*Lock)) {
		t.Helper()
		d, err := p.tryRead("a", between)
		if !errors.Is(err, ErrLockLost) || !errors.Is(err, cause) || d != (failover.Data{Problem: failover.LockFailed}) {
			t.Errorf("%s: %v, %+v", name, err, d)
		}
	}
	var thief *os.File
	lost("stolen", errLost, func(l *Lock) {
		p.Must(unix.Flock(l.fd, unix.LOCK_UN))
		thief = flockOther(t, dir, unix.LOCK_EX)
	})
	p.Must(thief.Close())
	whole, err := os.ReadFile(DBPath(dir))
	p.Must(err)
	lost("replaced", ErrReplaced, func(*Lock) {
		p.Must(os.WriteFile(DBPath(dir)+".new", whole, 0o600))
		p.Must(os.Rename(DBPath(dir)+".new", DBPath(dir)))
	})
	lost("released", errReleased, func(l *Lock) { p.Must(l.Release()) })
}

// An entry that was whole when the WAL was opened and is not when it is read again.
// And a torn end, which is cut off and leaves the rest.
func TestDamagedLog(t *testing.T) {
	p := stopped(t)
	segment := filepath.Join(p.Site("a").DataDir, "member", "wal", "0000000000000000-0000000000000000.wal")
	data, err := os.ReadFile(segment)
	p.Must(err)
	at := bytes.LastIndex(data, []byte(`{"twok_pair"`))
	if at < 0 {
		t.Fatal("no token in the segment")
	}
	flip := func(*Lock) {
		f, err := os.OpenFile(segment, os.O_WRONLY, 0)
		p.Must(err)
		_, err = f.WriteAt([]byte{data[at] ^ 1}, int64(at))
		p.Must(errors.Join(err, f.Close()))
	}
	good, err := p.tryRead("a", nil)
	p.Must(err)
	for name, applied := range map[string]uint64{"below the applied index": good.Applied, "above the applied index": 3} {
		p.Must(os.WriteFile(segment, data, 0o600))
		p.edit(DBPath(p.Site("a").DataDir), func(tx *bbolt.Tx) error {
			return tx.Bucket([]byte(bucketMeta)).Put([]byte(keyApplied), binary.BigEndian.AppendUint64(nil, applied))
		})
		d, err := p.tryRead("a", flip)
		if d.Problem != failover.DataUnreadable || !errors.Is(err, walsurgery.ErrCorrupt) || d.Last != good.Last {
			t.Errorf("%s: problem %s, %v", name, d.Problem, err)
		}
	}

	p.Must(os.WriteFile(segment, data, 0o600))
	p.edit(DBPath(p.Site("a").DataDir), func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(bucketMeta)).Put([]byte(keyApplied), binary.BigEndian.AppendUint64(nil, good.Applied))
	})
	end := len(bytes.TrimRight(data, "\x00"))
	p.Must(os.WriteFile(segment, data[:end-3], 0o600))
	d, err := p.tryRead("a", nil)
	if d.Problem != failover.None && d.Problem != failover.DataUnreadable || (d.Problem != failover.None) != errors.Is(err, ErrInconsistent) || d.Last.Index > good.Last.Index {
		t.Errorf("torn: problem %s, %v, last %v", d.Problem, err, d.Last)
	}
	// A log from the beginning of its life beside the database of today.
	p.Must(os.RemoveAll(filepath.Dir(segment)))
	p.Must(walsurgery.CreateEmpty(nil, filepath.Dir(segment), walsurgery.Metadata{MemberID: d.Member, ClusterID: d.Cluster}))
	if d, err := p.tryRead("a", nil); d.Problem != failover.DataUnreadable || !errors.Is(err, ErrInconsistent) {
		t.Errorf("an older log: problem %s, %v", d.Problem, err)
	}
}

func TestSane(t *testing.T) {
	sum := walsurgery.Summary{HasConfState: true, Entries: 10, First: walsurgery.Position{Index: 1, Term: 1},
		Last: walsurgery.Position{Index: 10, Term: 2}, HardState: walsurgery.HardState{Term: 2, Commit: 9}}
	db := database{applied: 8, members: []etcdapi.Member{{ID: 1}}}
	if r, err := checkConsistency(sum, db); r != failover.None || err != nil {
		t.Fatal(r, err)
	}
	for _, c := range []struct {
		name   string
		edit   func(*walsurgery.Summary, *database)
		want   failover.Reason
		target error
	}{
		{"no configuration in the snapshot record", func(s *walsurgery.Summary, _ *database) { s.HasConfState = false }, failover.WALOld, walsurgery.ErrTooOld},
		{"entries that are no continuation", func(s *walsurgery.Summary, _ *database) { s.Inconsistent = "why" }, failover.DataUnreadable, walsurgery.ErrCorrupt},
		{"applied beyond the end", func(_ *walsurgery.Summary, d *database) { d.applied = 11 }, failover.DataUnreadable, ErrInconsistent},
		{"snapshot beyond applied", func(s *walsurgery.Summary, _ *database) { s.Snapshot.Index = 9 }, failover.DataUnreadable, ErrInconsistent},
		{"commit beyond the end", func(s *walsurgery.Summary, _ *database) { s.Commit = 11 }, failover.DataUnreadable, ErrInconsistent},
		{"a gap between applied and the log", func(s *walsurgery.Summary, _ *database) { s.First.Index = 10 }, failover.DataUnreadable, ErrInconsistent},
		{"keys without an applied index", func(_ *walsurgery.Summary, d *database) { *d = database{newest: 2} }, failover.DataUnreadable, ErrInconsistent},
		{"applied without a member", func(_ *walsurgery.Summary, d *database) { d.members = nil }, failover.DataUnreadable, ErrInconsistent},
	} {
		s, d := sum, db
		c.edit(&s, &d)
		if r, err := checkConsistency(s, d); r != c.want || !errors.Is(err, c.target) {
			t.Errorf("%s: %s, %v", c.name, r, err)
		}
	}
}
