package walsurgery

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// A loser's WAL keeps the entries that the survivor's have overwritten, here 13 to 50.
func TestSnapshotRevivesNoOverwrittenEntry(t *testing.T) {
	for name, apply := range map[string]func(*Log, Plan) error{
		"in a copy": func(l *Log, p Plan) error {
			_, err := l.ApplyStaged(p)
			return err
		},
		"in the last segment": (*Log).ApplyInLastSegment,
	} {
		t.Run(name, func(t *testing.T) {
			l := aLog(t)
			dir := l.dir
			w, err := l.writer()
			if err != nil {
				t.Fatal(err)
			}
			for _, run := range []struct{ term, first, last uint64 }{{2, 3, 50}, {3, 10, 12}} {
				for index := run.first; index <= run.last; index++ {
					entry := &raftpb.Entry{Term: &run.term, Index: &index, Data: []byte("x")}
					if err := save(w, recEntry, entry); err != nil {
						t.Fatal(err)
					}
				}
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			l, err = Open(nil, dir)
			if err != nil {
				t.Fatal(err)
			}
			p, err := l.Plan([]uint64{11}, WithSnapshot())
			if err == nil {
				err = apply(l, p)
			}
			if err := errors.Join(err, l.Close()); err != nil {
				t.Fatal(err)
			}
			etcds, err := readAll(dir, p.End)
			if err != nil || len(etcds.ents) != 1 || etcds.last != (Position{14, p.Term}) {
				t.Errorf("after the snapshot at %s etcd reads %d entries, up to %s: %v",
					p.End, len(etcds.ents), etcds.last, err)
			}
		})
	}
}
