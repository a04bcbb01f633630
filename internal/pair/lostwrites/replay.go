package lostwrites

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/internal/pair/member"
	"twok/internal/pair/replay"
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
	if err := walsurgery.SpaceFor(copyDir, replay.Space(st.Size(), length)); err != nil {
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
// d.replayedBy which entry made which revision.
func (d *dir) applyTo(path string) error {
	d.replayedBy = map[int64]uint64{}
	return replay.OnCopy(d.db, path, func(c *replay.Copy) error {
		for e := range d.log.From(d.applied + 1) {
			if err := unreadable(e); err != nil {
				return err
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
			before := c.KV.Rev()
			c.Apply(r)
			if c.KV.Rev() > before {
				d.replayedBy[c.KV.Rev()] = e.Index
			}
		}
		return nil
	})
}
