package lostwrites

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"google.golang.org/protobuf/proto"

	"twok/internal/pair/bump"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// dir is a member directory, open for reading, with what its database says.
type dir struct {
	path    string // holds wal and snap
	log     *walsurgery.Log
	summary walsurgery.Summary

	applied        uint64 // consistent_index
	newest         int64  // the revision that was current then
	voters         map[uint64]bool
	token          failover.Token      // the last one
	tokenAt        walsurgery.Position // its entry; zero if the log no longer has that
	replayedBy     map[int64]uint64    // the entry behind applied that made a revision (see replay)
	firstUndecoded uint64              // the first entry that replay did not understand, 0: none
	bumps          bump.History        // of this directory's own history
	bumpsErr       error               // why they are not known

	// The rest is as of the end of the log.
	db        *member.DBFile
	compacted int64 // older revisions may be gone; 0: none is
	revs      []revision
	byKey     map[string][]int32 // indices in revs, oldest first
	leases    map[int64]int64    // TTL
}

// revision is one element of etcd's key bucket.
type revision struct {
	main, sub              int64
	tombstone              bool
	key                    string
	create, version, lease int64
	value                  Value
}

// memberDir accepts a data directory, or a member directory such as one that was set aside.
func memberDir(path string) (string, error) {
	for _, p := range []string{filepath.Join(path, "member"), path} {
		for _, sub := range []string{"wal", "snap"} {
			if st, err := os.Stat(filepath.Join(p, sub)); err == nil && st.IsDir() {
				return p, nil
			}
		}
	}
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("%s: %w: %w", path, ErrNoMember, err)
	}
	return "", fmt.Errorf("%s: %w", path, ErrNoMember)
}

// openDir reads a directory. Nothing in it is changed. A copy of its database may be made in
// copyDir.
func openDir(path, copyDir string) (d *dir, err error) {
	d = &dir{}
	d.path, err = memberDir(path)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("read %s: %w", d.path, err), d.close())
			d = nil
		}
	}()
	wal := filepath.Join(d.path, "wal")
	if locked, err := walsurgery.Locked(wal); err == nil && locked {
		return d, ErrInUse
	}
	d.log, err = walsurgery.Inspect(nil, wal)
	if err != nil {
		return d, err
	}
	d.summary = d.log.Summary()
	d.db, err = member.OpenDB(filepath.Join(d.path, "snap", "db"))
	if errors.Is(err, fs.ErrNotExist) {
		return d, fmt.Errorf("%w: %w", ErrNoDatabase, err)
	}
	if err != nil {
		return d, err
	}
	if err := d.readDatabase(); err != nil {
		return d, err
	}
	if d.applied > d.summary.Last.Index {
		return d, fmt.Errorf("consistent_index %d is beyond the end of the log, %s: %w", d.applied,
			d.summary.Last, member.ErrInconsistent)
	}
	d.findToken()
	if length := d.unapplied(); length > 0 {
		if err := d.replay(copyDir, length); err != nil {
			return d, fmt.Errorf("apply its log after entry %d to a copy of its database: %w",
				d.applied, err)
		}
		err = d.readKeys()
	}
	return d, err
}

func (d *dir) close() error {
	var err error
	if d.log != nil {
		err = d.log.Close()
	}
	if d.db != nil {
		err = errors.Join(err, d.db.Close())
	}
	return err
}

func (d *dir) readDatabase() error {
	if err := d.readKeys(); err != nil {
		return err
	}
	if err := d.readBumps(); err != nil {
		return err
	}
	for _, i := range d.byKey[pairtoken.Key] {
		v, err := d.revs[i].value.Bytes()
		if err != nil {
			return err
		}
		if tok, _, err := pairtoken.Decode(v); err == nil {
			d.token = tok
		}
	}
	d.newest = max(1, d.compacted)
	if n := len(d.revs); n > 0 {
		d.newest = max(d.newest, d.revs[n-1].main)
	}
	members, err := d.db.Members()
	if err != nil {
		return err
	}
	d.voters = map[uint64]bool{}
	for _, m := range members {
		if !m.Learner {
			d.voters[m.ID] = true
		}
	}
	d.applied, err = d.db.Applied()
	return err
}

// findToken finds the log's last write of the pair token.
func (d *dir) findToken() {
	for e := range d.log.Entries() {
		if !bytes.Contains(e.Data, []byte(pairtoken.Key)) {
			continue
		}
		r, err := member.DecodeRequest(e.Data)
		if err != nil {
			continue // it is listed as an event
		}
		for _, p := range writesOf(r).puts {
			if t, _, err := pairtoken.Decode(p.Value); err == nil && string(p.Key) == pairtoken.Key {
				d.token = t
				d.tokenAt = walsurgery.Position{Index: e.Index, Term: e.Term}
			}
		}
	}
}

// readKeys reads all revisions and leases.
func (d *dir) readKeys() (err error) {
	d.revs = nil
	d.byKey = map[string][]int32{}
	d.leases = map[int64]int64{}
	d.compacted, err = d.db.Compacted()
	if err != nil {
		return err
	}
	err = d.db.Each("lease", func(e member.Element) (bool, error) {
		b, err := e.Value()
		if err != nil {
			return false, err
		}
		var l leasepb.Lease
		if err := proto.Unmarshal(b, &l); err != nil {
			return false, fmt.Errorf("lease %x: %w: %w", e.Key, member.ErrDatabase, err)
		}
		d.leases[l.ID] = l.TTL
		return false, nil
	})
	if err != nil {
		return err
	}
	names := map[string]string{} // one copy of each key
	return d.db.Revisions(func(at member.Revision, e member.Element) (bool, error) {
		b, err := e.Value()
		if err != nil {
			return false, err
		}
		var kv mvccpb.KeyValue
		if err := proto.Unmarshal(b, &kv); err != nil {
			return false, fmt.Errorf("revision %x: %w", e.Key, err)
		}
		key, ok := names[string(kv.Key)]
		if !ok {
			key = string(kv.Key)
			names[key] = key
		}
		r := revision{main: at.Main, sub: at.Sub, tombstone: at.Tombstone, key: key,
			create: kv.CreateRevision, version: kv.Version, lease: kv.Lease,
			value: Value{n: len(kv.Value), d: d}}
		if ref, ok := e.Ref(); ok {
			r.value.db = ref
		} else {
			r.value.mem = slices.Clone(kv.Value)
		}
		d.byKey[key] = append(d.byKey[key], int32(len(d.revs)))
		d.revs = append(d.revs, r)
		return false, nil
	})
}

// from is where in revs the revisions from main on begin.
func (d *dir) from(main int64) int {
	return sort.Search(len(d.revs), func(i int) bool { return d.revs[i].main >= main })
}

// alone says whether the member is the only voter at the end of its log, where whatever it synced
// counts as committed. An added voter counts even if etcd would reject it, so if unsure it says no.
func (d *dir) alone() bool {
	voters := maps.Clone(d.voters)
	for e := range d.log.From(d.applied + 1) {
		if e.Kind == walsurgery.KindOther {
			return false
		}
		if e.Kind != walsurgery.KindConfChange {
			continue
		}
		switch e.Change.Type {
		case walsurgery.RemoveNode:
			delete(voters, e.Change.NodeID)
		case walsurgery.AddNode:
			voters[e.Change.NodeID] = true
		}
	}
	return len(voters) == 1 && voters[d.summary.MemberID]
}
