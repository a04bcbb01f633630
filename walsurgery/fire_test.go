package walsurgery

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/testing/lab"
	"twok/testing/lab/systrace"
)

// kills are the faults of an undisturbed run's list: before each call, after the
// last one (after the others is before the next), and at the sector boundaries
// of each write. A disk tears no sector, and the kernel, killed, no page.
func kills(ops []systrace.Op) []systrace.Fault {
	var out []systrace.Fault
	for i, o := range ops {
		out = append(out, systrace.Fault{At: o.Key(), Do: systrace.KillBefore})
		if i == len(ops)-1 || long() {
			out = append(out, systrace.Fault{At: o.Key(), Do: systrace.KillAfter})
		}
		for _, n := range tears(o) {
			out = append(out, systrace.Fault{At: o.Key(), Do: systrace.ShortKill, Len: n})
		}
	}
	return out
}

// tears are lengths at which a write can tear: at the first, a middle and the last
// sector boundary in it.
func tears(o systrace.Op) []int64 {
	if !o.Writes() || o.Len <= 0 {
		return nil
	}
	from, n := max(o.Off, 0), o.Len
	if o.Ret > 0 {
		n = min(n, o.Ret) // a copy asks for more than there is
	}
	var out []int64
	for at := (from/sector + 1) * sector; at < from+n; at += sector {
		out = append(out, at-from)
	}
	if len(out) > 3 {
		out = []int64{out[0], out[len(out)/2], out[len(out)-1]}
	}
	return out
}

// everyCall says on which versions' logs an operation is killed at every call; on the others at its
// named steps. The code is the same, whoever wrote the log.
func (op operation) everyCall(version string) bool {
	if testing.Short() {
		return op.quick()
	}
	only := map[string]string{"append, join": "3.5", "staged": "3.7", "staged, join": "3.5"}[op.name]
	return only == "" || only == version || long()
}

// The append, in place and staged, and the rewrite are killed at every call that changes the disk, and
// in the middle of every write, as tracing finds them, or at each named step. At each place the log is
// one that Raft could have written, the old one is where it was, the operation done again completes;
// and real etcd starts on each distinct result, and then leads alone with every acknowledged write, or
// runs under the new ID.
func TestKilledAtEveryCall(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, version string) {
		t.Parallel()
		cr := crash(t, version)
		for n, op := range operations() {
			if strings.HasPrefix(op.name, "staged") && !testing.Short() && !op.everyCall(version) {
				continue // an append in a copy: one version each
			}
			t.Run(op.name, func(t *testing.T) {
				t.Parallel()
				killEverywhere(t, cr, n%2, op)
			})
		}
	})
}

func killEverywhere(t *testing.T, cr *crashed, i int, op operation) {
	base := filepath.Join(fastDir(t), "member")
	must(t, os.Mkdir(base, 0o700))
	copyDir(t, cr.wal(i), filepath.Join(base, "wal"))
	if op.prepare != nil {
		op.prepare(t, filepath.Join(base, "wal"))
	}
	b := remember(t, base, cr.ids[1-i])
	op.joined(t, b, base, cr.members[i].PeerURL)
	scratch := filepath.Join(fastDir(t), "member")
	fresh := func(from string) string {
		must(t, os.RemoveAll(scratch))
		copyDir(t, from, scratch)
		return scratch
	}
	places := map[string]func(dir string){}
	if !op.everyCall(cr.version) {
		for _, step := range steps(t, op.steps, 2) {
			places[step] = func(dir string) { op.dies(t, b, dir, step) }
		}
	} else {
		for _, f := range kills(op.undisturbed(t, b, fresh(base))) {
			places[f.String()] = func(dir string) {
				if r := op.trace(t, b, dir, &f); !r.Killed() {
					t.Fatalf("%s: %s: not killed: %v\n%s", op.name, f, r.State, r.Output)
				}
			}
		}
	}
	results := map[string]result{}
	for place, kill := range places {
		dir := fresh(base)
		kill(dir)
		if err := op.check(t, b, dir); err != nil {
			t.Fatalf("%s: %s: %v", op.name, place, err)
		}
		h := seen(t, dir)
		if long() {
			h = place
		}
		if _, ok := results[h]; !ok {
			results[h] = result{place, copied(t, dir)}
		}
		op.again(t, b, dir)
		if err := op.final(t, b, dir); err != nil {
			t.Fatalf("%s: %s: done again: %v", op.name, place, err)
		}
	}
	for batch := range slices.Chunk(slices.Collect(maps.Values(results)), 16) {
		op.startOn(t, cr, i, b, batch)
	}
	t.Logf("%s: %d kills, %d distinct results", op.name, len(places), len(results))
}

// CreateEmpty, killed at every call: there is a whole log or none, and the next call
// makes it or finds it.
func TestCreateKilledAtEveryCall(t *testing.T) {
	op := createOp()
	dir, b := op.onSeed(t, "")
	ops := op.undisturbed(t, b, dir)
	for _, f := range kills(ops) {
		dir, b := op.onSeed(t, "")
		if r := op.trace(t, b, dir, &f); !r.Killed() {
			t.Fatalf("%s: not killed: %v\n%s", f, r.State, r.Output)
		}
		if err := op.check(t, b, dir); err != nil {
			t.Fatalf("%s: %v", f, err)
		}
		op.again(t, b, dir)
		if err := op.final(t, b, dir); err != nil {
			t.Fatalf("%s: done again: %v", f, err)
		}
	}
	t.Logf("%d calls, %d kills", len(ops), len(kills(ops)))
}

// result is what a kill left.
type result struct{ place, dir string }

// startOn starts etcd on each result, does the operation again, and starts etcd again.
func (op operation) startOn(t *testing.T, cr *crashed, i int, b *before, results []result) {
	var members []member
	for _, r := range results {
		m := cr.restore(t, i)
		must(t, os.RemoveAll(m.wal()))
		copyDir(t, r.dir, filepath.Dir(m.wal())) // the WAL and what stands beside it
		t.Logf("%s: %s", op.name, r.place)
		members = append(members, m)
	}
	idles(t, members...)
	for n, m := range members {
		if err := keptLog(t, b, filepath.Dir(m.wal())); err != nil {
			t.Fatalf("%s: %s: after etcd ran on it: %v", op.name, results[n].place, err)
		}
		op.again(t, b, filepath.Dir(m.wal()))
		if err := keptLog(t, b, filepath.Dir(m.wal())); err != nil {
			t.Fatalf("%s: %s: etcd ran, done again: %v", op.name, results[n].place, err)
		}
	}
	op.etcd(t, members, cr, b)
}

// A list that misses the calls that matter would let everything pass: those of each
// operation that it cannot do without.
func TestTracedCalls(t *testing.T) {
	want := map[string][]string{
		"append":            {"write wal/S", "fdatasync wal/S"},
		"append, join":      {"write wal/S", "fdatasync wal/S"},
		"append, torn tail": {"openat wal/S.broken", "copy_file_range wal/S.broken", "fsync wal/S.broken", "fsync wal", "ftruncate wal/S", "fsync wal/S", "write wal/S"},
		"rewrite": {"mkdirat wal.staging-beef", "openat wal.staging-beef/S", "write wal.staging-beef/S", "fsync wal.staging-beef/S",
			"fsync wal.staging-beef", "fsync .", "renameat2 wal.staging-beef > wal", "renameat wal.staging-beef > wal.before-O"},
		"staged": {"mkdirat wal.append-500000000", "openat wal.append-500000000/S", "write wal.append-500000000/S", "fsync wal.append-500000000/S", "fdatasync wal.append-500000000/S",
			"fsync wal.append-500000000", "fsync .", "renameat2 wal.append-500000000 > wal", "renameat wal.append-500000000 > wal.before-O"},
		"staged, join": {"write wal.append-500000000/S", "fdatasync wal.append-500000000/S", "renameat2 wal.append-500000000 > wal", "renameat wal.append-500000000 > wal.before-O"},
		"create":       {"mkdirat T", "openat T/S", "fallocate T/S", "write T/S", "fdatasync T/S", "renameat T > wal", "fsync .", "fsync wal"},
	}
	for _, op := range append(operations(), createOp()) {
		dir, b := op.onSeed(t, "3.6")
		have := map[string]bool{}
		for _, o := range op.undisturbed(t, b, dir) {
			k := o.Call + " " + general(o.Path, b)
			if o.To != "" {
				k += " > " + general(o.To, b)
			}
			have[k] = true
		}
		for _, w := range want[op.name] {
			if !have[w] {
				t.Errorf("%s: no %s in %v", op.name, w, have)
			}
		}
		if len(want[op.name]) == 0 {
			t.Errorf("%s: nothing is asked for", op.name)
		}
	}
}

// general puts S for a segment, T for what is temporary, O for the old ID.
func general(path string, b *before) string {
	var parts []string
	for _, p := range strings.Split(path, "/") {
		if _, ok := parseSegmentName(p[:min(len(p), 37)]); ok {
			p = "S" + p[37:]
		}
		if strings.HasSuffix(p, ".tmp") {
			p = "T"
		}
		parts = append(parts, strings.Replace(p, fmt.Sprintf("%x", b.sum.MemberID), "O", 1))
	}
	return strings.Join(parts, "/")
}
