package raftconf

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/internal/pair/failover"
)

const a, b, c = 0xa, 0xb, 0xc

var (
	start         = time.Unix(1000, 0)
	before, after = start.Add(-time.Second), start.Add(time.Second)
)

func urls(id uint64) []string { return []string{fmt.Sprintf("http://%x", id)} }

func voters(ids ...uint64) Configuration { return Configuration{Voters: ids} }

func listOf(ids ...uint64) (l List) {
	for _, id := range ids {
		l.Members = append(l.Members, failover.ConfMember{ID: id, PeerURLs: urls(id)})
	}
	return l
}

func change(index uint64, kind failover.ConfChangeKind, id uint64) failover.PlacedChange {
	return failover.PlacedChange{Index: index,
		ConfChange: failover.ConfChange{Kind: kind, ID: id, PeerURLs: urls(id)}}
}

// grown is member a of a cluster that grew from one member to three, and is a pair again. It has no
// snapshot yet.
func grown() Files {
	stored := listOf(a, b)
	stored.Removed = []uint64{c}
	return Files{Applied: 100, Stored: stored, Self: a,
		Log: Log{Snapshots: []uint64{0}, Changes: []failover.PlacedChange{
			change(1, failover.ChangeAdd, a),
			change(20, failover.ChangeAddLearner, b), change(21, failover.ChangePromote, b),
			change(30, failover.ChangeAdd, c), change(60, failover.ChangeRemove, c),
		}}}
}

func (f *Files) snapshot(index uint64, written time.Time, raft Configuration, list List) {
	f.Snapshots = append(f.Snapshots, Snapshot{Index: index, Written: written, Raft: raft, List: list})
	f.Log.Snapshots = append(f.Log.Snapshots, index)
}

// purge takes the log up to an index away.
func (f *Files) purge(index uint64) {
	f.Log.Reach = index
	f.Log.Changes = slices.DeleteFunc(f.Log.Changes, func(c failover.PlacedChange) bool {
		return c.Index <= index
	})
}

func TestCheck(t *testing.T) {
	// The file that 3.6 writes in the middle of its replay, while there are three members.
	stale := func(written time.Time) func(*Files, *Etcd) {
		return func(f *Files, _ *Etcd) { f.snapshot(10, written, voters(a), listOf(a, b, c)) }
	}
	// Long after that, only the file shows that Raft lacks b.
	inherited := func(f *Files, _ *Etcd) {
		f.snapshot(90, after, voters(a), f.Stored)
		f.Log.Snapshots = []uint64{80, 90}
		f.purge(70)
	}
	// A leader has sent this file, and c has left since.
	received := func(written time.Time, recorded Configuration) func(*Files, *Etcd) {
		return func(f *Files, _ *Etcd) {
			f.snapshot(50, written, voters(a, b, c), listOf(a, b, c))
			f.Recorded = recorded
		}
	}
	// This file has the removal of c already. The leader has sent it if the WAL begins after it.
	replaced := func(written time.Time, reach uint64) func(*Files, *Etcd) {
		return func(f *Files, _ *Etcd) {
			f.snapshot(70, written, voters(a, b), f.Stored)
			f.purge(reach)
			f.Log.Replaced = true
		}
	}
	demoted := Configuration{[]uint64{a}, []uint64{b}}
	all := func(edits ...func(*Files, *Etcd)) func(*Files, *Etcd) {
		return func(f *Files, e *Etcd) {
			for _, edit := range edits {
				edit(f, e)
			}
		}
	}
	versions := func(running, next uint32) func(*Files, *Etcd) {
		return func(_ *Files, e *Etcd) { e.Version, e.NextVersion = running, next }
	}
	for name, tc := range map[string]struct {
		edit    func(*Files, *Etcd)
		want    failover.RaftCheck
		repairs int
		detail  string
	}{
		"no snapshot":                 {all(), failover.RaftAgrees, 0, ""},
		"a stale file is written":     {stale(after), failover.RaftNextDiffers, 1, "would have the voters [a]"},
		"a stale file was loaded":     {stale(before), failover.RaftDiffers, 1, "has the voters [a], but its member list has [a b]"},
		"3.5 has loaded it":           {all(stale(before), versions(etcd35, etcd35)), failover.RaftDiffers, 1, ""},
		"3.7 has ignored it":          {all(stale(before), versions(etcd37, etcd37)), failover.RaftAgrees, 0, ""},
		"3.6 has it, 3.7 is to start": {all(stale(before), versions(etcd36, etcd37)), failover.RaftDiffers, 0, ""},
		"3.7 was sent it":             {all(inherited, versions(etcd37, etcd37)), failover.RaftDiffers, 0, ""},
		"no etcd runs": {all(stale(before), func(_ *Files, e *Etcd) { e.Running = false }),
			failover.RaftNextDiffers, 1, ""},
		"the start is not known": {all(stale(after), func(_ *Files, e *Etcd) { e.Started = time.Time{} }),
			failover.RaftDiffers, 1, ""},
		"a right file is newer": {all(stale(before), func(f *Files, _ *Etcd) {
			f.snapshot(70, after, voters(a, b), f.Stored)
		}), failover.RaftAgrees, 0, ""},
		"that one has no record in the WAL": {all(stale(before), func(f *Files, _ *Etcd) {
			f.snapshot(70, before, voters(a, b), f.Stored)
			f.Log.Snapshots = f.Log.Snapshots[:2]
		}), failover.RaftNextDiffers, 1, ""},
		"a second stale file follows the loaded one": {all(stale(before), func(f *Files, _ *Etcd) {
			f.snapshot(15, after, voters(a), f.Stored)
		}), failover.RaftDiffers, 1, ""},
		"the loaded file is purged": {all(stale(after), func(f *Files, _ *Etcd) {
			f.Log.Snapshots = []uint64{0, 5, 10}
		}), failover.RaftDiffers, 1, ""},
		"the changes in between cancel out": {func(f *Files, _ *Etcd) {
			f.snapshot(25, before, voters(a, b), listOf(a, b, c))
		}, failover.RaftAgrees, 0, ""},
		"Raft keeps a removed voter": {func(f *Files, _ *Etcd) {
			f.snapshot(40, before, voters(a, b, c), f.Stored)
		}, failover.RaftDiffers, 1, "[a b c]"},
		"Raft keeps b a learner": {func(f *Files, _ *Etcd) {
			f.snapshot(20, before, Configuration{[]uint64{a}, []uint64{b}}, f.Stored)
		}, failover.RaftDiffers, 1, ""},
		"there still are three members": {all(stale(before), func(f *Files, _ *Etcd) {
			f.Applied, f.Stored = 50, listOf(a, b, c)
		}), failover.RaftBeyondRepair, 0, "only in a pair"},
		"nothing shows the other member": {inherited, failover.RaftBeyondRepair, 0, "member b still exists"},
		"it answers": {all(inherited, func(f *Files, _ *Etcd) { f.Present = append(f.Present, b) }),
			failover.RaftDiffers, 1, ""},
		"the log has its removal": {func(f *Files, _ *Etcd) {
			f.Log.Changes = append(f.Log.Changes, change(70, failover.ChangeRemove, b))
			f.snapshot(90, before, voters(a), f.Stored)
			f.Present = append(f.Present, b)
		}, failover.RaftBeyondRepair, 0, "member b still exists"},
		"3.5 does not show a zombie": {all(versions(etcd35, etcd35), func(f *Files, _ *Etcd) {
			f.Stored = listOf(a, b, c)
		}), failover.RaftAgrees, 0, ""},
		"a learner's URLs were changed": {func(f *Files, _ *Etcd) {
			f.Log.Changes = slices.Insert(f.Log.Changes, 2, change(20, failover.ChangeUpdate, b))
		}, failover.RaftBeyondRepair, 0, "would not fix that"},
		"they were this member's own": {func(f *Files, _ *Etcd) {
			f.Self = b
			f.Log.Changes = slices.Insert(f.Log.Changes, 2, change(20, failover.ChangeUpdate, b))
		}, failover.RaftAgrees, 0, ""},
		"a voter's URLs were changed": {func(f *Files, _ *Etcd) {
			f.Log.Changes = append(f.Log.Changes, change(70, failover.ChangeUpdate, b))
		}, failover.RaftAgrees, 0, ""},
		"changes that etcd has rejected": {func(f *Files, _ *Etcd) {
			taken := change(70, failover.ChangeAdd, 0xd)
			taken.PeerURLs = urls(b)
			secondLearner := change(20, failover.ChangeAddLearner, 0xe)
			f.Log.Changes = append(slices.Insert(f.Log.Changes, 2, secondLearner), taken,
				change(71, failover.ChangeAdd, c), change(72, failover.ChangePromote, 0xf))
		}, failover.RaftAgrees, 0, ""},
		"an older change has altered a leader's snapshot": {received(after, demoted),
			failover.RaftDiffers, 0, "has the voters [a], but its member list has [a b]"},
		"it has done so in 3.7": {all(received(after, demoted), versions(etcd37, etcd37)),
			failover.RaftDiffers, 0, ""},
		"that etcd has written a file since": {all(received(after, demoted), func(f *Files, _ *Etcd) {
			f.snapshot(90, after, demoted, f.Stored)
		}), failover.RaftDiffers, 1, ""},
		"it has done so in an earlier etcd": {received(before, demoted), failover.RaftAgrees, 0, ""},
		"a replay has recorded the past":    {received(after, voters(a, b, c)), failover.RaftAgrees, 0, ""},
		"it has done so behind a stale file": {func(f *Files, _ *Etcd) {
			f.snapshot(10, after, voters(a), f.Stored)
			f.Recorded = voters(a, b, c)
		}, failover.RaftNextDiffers, 1, ""},
		"the record is one change ahead": {all(received(after, voters(a)), func(f *Files, _ *Etcd) {
			f.Log.Changes = append(f.Log.Changes, change(101, failover.ChangeRemove, b))
		}), failover.RaftAgrees, 0, ""},
		"the record came with the leader's database": {func(f *Files, _ *Etcd) {
			f.snapshot(70, after, voters(a, b), f.Stored)
			f.Recorded = demoted
		}, failover.RaftAgrees, 0, ""},
		"no change follows the leader's snapshot": {replaced(after, 70), failover.RaftDiffers, 0, "may lack"},
		"nor in 3.7": {all(replaced(after, 70), versions(etcd37, etcd37)), failover.RaftDiffers, 0, "may lack"},
		"a later file hides nothing": {all(replaced(after, 70), func(f *Files, _ *Etcd) {
			f.snapshot(90, after, voters(a, b), f.Stored)
		}), failover.RaftDiffers, 0, "may lack"},
		"nor does one that needs a repair": {all(replaced(after, 70), func(f *Files, _ *Etcd) {
			f.snapshot(90, after, demoted, f.Stored)
			f.Present = append(f.Present, b)
		}), failover.RaftDiffers, 1, "may lack"},
		"a new member had no log to apply": {all(replaced(after, 70), func(f *Files, _ *Etcd) {
			f.Log.Replaced = false
		}), failover.RaftAgrees, 0, ""},
		"an earlier etcd took that snapshot": {replaced(before, 70), failover.RaftAgrees, 0, ""},
		"etcd wrote that file itself":        {replaced(after, 40), failover.RaftAgrees, 0, ""},
		"b was a voter in the file before": {all(func(f *Files, _ *Etcd) {
			f.snapshot(25, before, voters(a, b), listOf(a, b))
		}, replaced(after, 70)), failover.RaftAgrees, 0, ""},
		"a change that is not applied": {func(f *Files, _ *Etcd) {
			f.Log.Changes = append(f.Log.Changes, change(101, failover.ChangeRemove, b))
		}, failover.RaftAgrees, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := grown()
			e := Etcd{Running: true, Started: start, Version: etcd36, NextVersion: etcd36}
			tc.edit(&f, &e)
			got := Check(f, e)
			if got.State != tc.want || len(got.Repair) != tc.repairs || !strings.Contains(got.Detail, tc.detail) {
				t.Fatalf("%+v; want state %d, %d repairs and %q", got, tc.want, tc.repairs, tc.detail)
			}
			if f.Agrees(e) && got.State != failover.RaftAgrees {
				t.Error("without the WAL the voters seem right")
			}
			if got.State == failover.RaftBeyondRepair {
				return
			}
			for i, s := range f.Snapshots {
				if slices.ContainsFunc(got.Repair, func(r Snapshot) bool { return r.Index == s.Index }) {
					f.Snapshots[i] = s.repaired()
				}
			}
			e = Etcd{Running: true, Started: after.Add(time.Second), Version: e.NextVersion, NextVersion: e.NextVersion}
			if again := Check(f, e); again.State != failover.RaftAgrees {
				t.Errorf("after the repair and a restart: %+v", again)
			}
		})
	}
}

// A cluster whose members have not changed since its last snapshot needs no reading of the WAL.
func TestAgreesWithoutTheWAL(t *testing.T) {
	f := grown()
	e := Etcd{Running: true, Version: etcd36, NextVersion: etcd36}
	f.snapshot(25, before, voters(a, b), listOf(a, b))
	if f.Agrees(e) {
		t.Error("a member has come and gone since the snapshot")
	}
	if !f.Agrees(Etcd{Running: true, Version: etcd37, NextVersion: etcd37}) {
		t.Error("3.7 replays no change")
	}
	f.snapshot(70, before, voters(a, b), f.Stored)
	if !f.Agrees(e) {
		t.Error("nothing has changed since the snapshot")
	}
}
