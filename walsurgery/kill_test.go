package walsurgery

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"twok/internal/failpoint"
	"twok/testing/lab"
)

// The operations are killed at each named step, in a process of their own.

// cut runs the surgeon with this environment.
func cut(t testing.TB, env []string, args ...string) (*os.ProcessState, string) {
	t.Helper()
	cmd := exec.Command(lab.Program(t, "testing/tools/surgeon"), args...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState, string(out)
}

// dies runs the operation on the WAL below dir until it kills itself at a step, "wal/append/begin" or
// "wal/rewrite/segment@2".
func (op operation) dies(t testing.TB, b *before, dir, step string) {
	t.Helper()
	name, nth, ok := strings.Cut(step, "@")
	if ok {
		nth = "@" + nth
	}
	st, out := cut(t, append(slices.Clone(op.vars(b)), failpoint.Env+"="+name+"=kill"+nth), op.args(filepath.Join(dir, "wal"), b)...)
	if ws := st.Sys().(syscall.WaitStatus); !ws.Signaled() || ws.Signal() != syscall.SIGKILL {
		t.Fatalf("%s did not reach %s: %v\n%s", op.name, step, st, out)
	}
}

// steps are the declared steps of one operation, from the program itself: a new
// step is covered without a change here.
func steps(t testing.TB, prefix string, atLeast int) []string {
	t.Helper()
	_, all := cut(t, nil, "list")
	out := slices.DeleteFunc(strings.Fields(all), func(s string) bool { return !strings.HasPrefix(s, prefix) })
	if len(out) < atLeast {
		t.Fatalf("steps %s*: %v", prefix, out)
	}
	return out
}

// entriesOf reads all entries of a WAL.
func entriesOf(t testing.TB, dir string) []Entry {
	t.Helper()
	l, err := Inspect(nil, dir)
	must(t, err)
	defer l.Close()
	return slices.Collect(l.Entries())
}

func sameEntry(a, b Entry) bool {
	return a.Index == b.Index && a.Term == b.Term && a.Kind == b.Kind && string(a.Data) == string(b.Data) && a.Err == nil && b.Err == nil &&
		a.Change.Type == b.Change.Type && a.Change.NodeID == b.Change.NodeID && string(a.Change.Context) == string(b.Change.Context)
}

// idles starts etcd on each member, whose peer is away, and kills it once it has applied what its log
// says is committed.
func idles(t testing.TB, members ...member) {
	t.Helper()
	etcds, metrics := make([]*lab.Process, len(members)), make([]string, len(members))
	for i, m := range members {
		metrics[i] = "http://" + lab.FreeAddress(t)
		etcds[i] = m.Start("--listen-metrics-urls", metrics[i])
	}
	for i, m := range members {
		l, err := Inspect(nil, m.wal())
		must(t, err)
		l.Close()
		lab.Until(t, "etcd has applied the log that a killed operation left", func() bool {
			if !etcds[i].Alive() {
				t.Fatal("etcd died on the log that a killed operation left")
			}
			s := l.Summary()
			n, ok := applied(metrics[i])
			return ok && max(n, s.Snapshot.Index) >= s.Commit // a snapshot is not applied anew
		})
		m.Kill()
		if strings.Contains(said(t, m), "panic") {
			t.Fatal("etcd panicked")
		}
	}
}

// applied is the index up to which a running etcd has applied its log, with a leader or without.
func applied(metrics string) (index uint64, ok bool) {
	resp, err := http.Get(metrics + "/metrics")
	if err != nil {
		return 0, false
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	_, rest, ok := strings.Cut(string(b), "\netcd_server_proposals_applied_total ")
	n, nerr := strconv.ParseFloat(strings.SplitN(rest, "\n", 2)[0], 64)
	return uint64(n), ok && err == nil && nerr == nil
}

// Killed at each step the append has made durable what P8 says, and nothing else. (That etcd starts on
// the result is in TestKilledAtEveryCall.)
func TestAppendKilledAtEachStep(t *testing.T) {
	op := appendOp("append")
	for _, version := range lab.Versions() {
		for _, step := range steps(t, op.steps, 4) {
			dir, b := op.onSeed(t, version)
			l, err := Inspect(nil, filepath.Join(dir, "wal"))
			must(t, err)
			p, err := l.Plan([]uint64{b.other})
			must(t, err)
			l.Close()
			op.dies(t, b, dir, step)
			must(t, op.check(t, b, dir))
			l, err = Inspect(nil, filepath.Join(dir, "wal"))
			must(t, err)
			l.Close()
			if got, want := l.Summary(), durableAt(step, b.sum, p); got.HardState != want.HardState || got.Last != want.Last {
				t.Errorf("%s, %s: durable is %s, should be %+v at %s", version, step, got, want.HardState, want.Last)
			}
		}
	}
}

// durableAt is what the disk must hold when the append was killed at a step (P8).
func durableAt(step string, old Summary, p Plan) Summary {
	out := Summary{HardState: old.HardState, Last: old.Last}
	voted := HardState{Term: p.Term, Vote: p.Owner.MemberID, Commit: old.Commit}
	switch step {
	case stepAppendHardState:
		out.HardState = voted
	case stepAppendEntries:
		out.HardState, out.Last = voted, p.End
	case stepAppendSynced:
		out.HardState, out.Last = HardState{Term: p.Term, Vote: p.Owner.MemberID, Commit: p.End.Index}, p.End
	}
	return out
}

// A step that fails instead leaves what the kill leaves, and an error.
func TestAppendFailsAtEachStep(t *testing.T) {
	op := appendOp("append")
	dir, b := op.onSeed(t, "3.6")
	for _, step := range steps(t, op.steps, 4) {
		st, out := cut(t, append(slices.Clone(op.vars(b)), failpoint.Env+"="+step+"=error"), op.args(filepath.Join(dir, "wal"), b)...)
		if st.ExitCode() != 1 || !strings.Contains(out, failpoint.ErrInjected.Error()) {
			t.Fatalf("%s: %v %s", step, st, out)
		}
		must(t, op.check(t, b, dir))
		b = remember(t, dir, b.other)
	}
	op.again(t, b, dir)
	must(t, op.final(t, b, dir))
}

// The rewrite of a log of several segments is killed at each step, and after each segment. The log has
// its new owner from the exchange on. Done again it completes, and says where the old log is.
func TestRewriteKilledAtEachStep(t *testing.T) {
	op := rewriteOp()
	op.prepare = func(t testing.TB, wal string) {
		for range 2 {
			beginSegment(t, wal)
		}
	}
	for _, version := range lab.Versions() {
		all := steps(t, op.steps, 4)
		for _, step := range append(all, stepRewriteSegment+"@2", stepRewriteSegment+"@3") {
			dir, b := op.onSeed(t, version)
			if b.sum.Segments < 3 {
				t.Fatalf("%d segments", b.sum.Segments)
			}
			op.dies(t, b, dir, step)
			must(t, op.check(t, b, dir))
			wal := filepath.Join(dir, "wal")
			md, err := ReadMetadata(wal)
			must(t, err)
			if exchanged := step == stepRewriteExchanged || step == stepRewriteAside; exchanged != (md.MemberID == b.newID) {
				t.Errorf("%s, %s: the log belongs to %x", version, step, md.MemberID)
			}
			st, out := cut(t, nil, op.args(wal, b)...)
			if aside := fmt.Sprintf("%s.before-%x", wal, b.sum.MemberID); !st.Success() || strings.TrimSpace(out) != aside && step != stepRewriteAside {
				t.Errorf("%s, %s: done again: %v, set aside as %q", version, step, st, out)
			}
			must(t, op.final(t, b, dir))
		}
	}
}

// beginSegment lets etcd's code save something, and begin a segment after it.
func beginSegment(t testing.TB, wal string) {
	t.Helper()
	if st, out := cut(t, []string{"SURGEON_SEGMENT=1"}, "save", wal); !st.Success() {
		t.Fatal(out)
	}
}

// An empty WAL is there whole or not at all.
func TestCreateKilled(t *testing.T) {
	op := createOp()
	dir, b := op.onSeed(t, "")
	op.dies(t, b, dir, stepCreated)
	must(t, op.final(t, b, dir))
	if st, out := cut(t, nil, op.args(filepath.Join(dir, "wal"), b)...); st.Success() || !strings.Contains(out, ErrExists.Error()) {
		t.Fatalf("%v %s", st, out)
	}
}

// tear appends the first n bytes of a frame whose rest never reached the disk.
func tear(t testing.TB, walDir string, n int) {
	t.Helper()
	s, err := scanDir(walDir)
	must(t, err)
	s.close()
	f, err := os.OpenFile(filepath.Join(walDir, s.segs[len(s.segs)-1].name), os.O_WRONLY, 0)
	must(t, err)
	defer f.Close()
	frame := appendFrame(nil, recEntry, 1, []byte(strings.Repeat("x", 4096)), true)
	_, err = f.WriteAt(frame[:n], s.off)
	must(t, err)
}
