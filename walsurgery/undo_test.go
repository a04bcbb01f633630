package walsurgery

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"twok/internal/failpoint"
	"twok/testing/lab"
	"twok/testing/lab/systrace"
)

// An append is taken back from wherever it was killed, in one step, and the log is what it was:
// etcd runs on it, and a claim begins anew. What a leader wrote is never cut off.
func TestUndo(t *testing.T) {
	const segment = "etcd has begun a segment since"
	op := appendOp("append")
	for _, version := range lab.Versions() {
		kills := []string{"", stepUndoSegments, stepUndoCut}
		if version != lab.Minors[len(lab.Minors)-1] {
			kills = kills[:1] // the log's format is the same
		}
		for _, step := range append(steps(t, op.steps, 4), segment) {
			for _, killed := range kills {
				dir, b := op.onSeed(t, version)
				wal := filepath.Join(dir, "wal")
				l, err := Inspect(nil, wal)
				must(t, err)
				was := l.Summary()
				p, err := l.Plan([]uint64{b.other})
				must(t, err)
				must(t, l.Close())
				if step != segment {
					op.dies(t, b, dir, step)
				} else if st, out := cut(t, op.vars(b), op.args(wal, b)...); !st.Success() {
					t.Fatal(out)
				} else {
					beginSegment(t, wal)
				}
				undo := []string{"undo", wal, fmt.Sprintf("%x", was.Last.Index), fmt.Sprintf("%x", was.Last.Term), fmt.Sprintf("%x", p.Term)}
				if killed != "" {
					st, out := cut(t, []string{failpoint.Env + "=" + killed + "=kill"}, undo...)
					if entries := step != stepAppendBegin && step != stepAppendHardState; st.Success() == entries { // else there is nothing to take back
						t.Errorf("%s, killed at %s: %v\n%s", step, killed, st, out)
					}
				}
				again := op
				again.args = func(string, *before) []string { return undo }
				synced := func(o systrace.Op) bool { return o.Syncs() && strings.HasPrefix(o.Path, "wal/") }
				if killed == stepUndoCut && !slices.ContainsFunc(again.trace(t, b, dir, nil).Ops, synced) {
					t.Errorf("%s: what the killed Undo has cut off is not synced", step)
				}
				for range 2 {
					if st, out := cut(t, nil, undo...); !st.Success() {
						t.Fatal(out)
					}
				}
				l, err = Open(nil, wal)
				must(t, err)
				got, want := l.Summary(), was.HardState
				if step == stepAppendHardState {
					// Without an entry behind it that may be a vote of etcd's own, and stays.
					want.Term, want.Vote = p.Term, was.Metadata.MemberID
				}
				if got.HardState != want || got.Last != was.Last {
					t.Errorf("%s, %q, %q: %s, not %s", version, step, killed, got, was)
				}
				q, err := l.Plan([]uint64{b.other})
				must(t, err)
				must(t, l.Apply(q))
				must(t, l.Close())
				if their := readAsEtcd(wal); their.err != nil || their.last != q.End {
					t.Errorf("%s, %q, %q: etcd reads %+v", version, step, killed, their)
				}
			}
		}
	}
}

// A claim without its append leaves etcd free to vote in the term that the append would have had.
// Such a vote is not taken back: the member could give it twice.
func TestUndoKeepsVote(t *testing.T) {
	for _, version := range lab.Versions() {
		dir := seed(t, version)
		l, err := Open(nil, dir)
		must(t, err)
		was := l.Summary()
		vote := HardState{Term: was.HardState.Term + 1, Vote: 0xbbbb, Commit: was.HardState.Commit}
		w, err := l.writer()
		must(t, err)
		must(t, save(w, recState, &raftpb.HardState{Term: &vote.Term, Vote: &vote.Vote, Commit: &vote.Commit}))
		must(t, l.Close())

		l, err = Inspect(nil, dir)
		must(t, err)
		must(t, l.Undo(was.Last, vote.Term))
		must(t, l.Close())
		l, err = Inspect(nil, dir)
		must(t, err)
		if got := l.Summary(); got.HardState != vote || got.Last != was.Last {
			t.Errorf("%s: %s, not %+v", version, got, vote)
		}
		must(t, l.Close())
	}
}
