package lostwrites

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"twok/internal/pair/member"
	"twok/walsurgery"
)

// A damaged or incomplete directory is an error that says which, or is read; never a panic, and
// never a change. A directory that was set aside, without "member" above it, is read as well as a
// data directory.
func TestDamaged(t *testing.T) {
	t.Parallel()
	p := startPair(t, "3.7")
	before(p, p.Client("a"))
	p.split()
	segment := func(dir string) string {
		s, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
		if err != nil || len(s) != 1 {
			t.Fatal(s, err)
		}
		return s[0]
	}
	// a's data are copied without the space that etcd preallocates, which takes time to copy.
	copied := func(name string) string {
		from, to := filepath.Join(p.Site("a").DataDir, "member"), filepath.Join(t.TempDir(), name)
		log, err := walsurgery.Inspect(nil, p.wal("a"))
		p.Must(err)
		log.Close()
		p.Must(os.Truncate(segment(from), log.Summary().LogBytes+4096))
		next, err := filepath.Glob(filepath.Join(from, "wal", "*.tmp"))
		p.Must(err)
		for _, f := range next {
			p.Must(os.Remove(f))
		}
		p.Must(os.CopyFS(to, os.DirFS(from)))
		return to
	}
	old := copied("old")
	p.lead("a")
	c := p.Client("a")
	workload(p, c)
	p.flush(c)
	p.kill("a")
	aside := copied("member.set-aside-overridden-20260101T000000Z")
	whole, err := Open(aside, t.TempDir(), p.atFork())
	p.Must(err)
	if err := whole.d.replay(t.TempDir(), 1<<50); !errors.Is(err, walsurgery.ErrNoSpace) {
		t.Errorf("a copy that needs 4 PB: %v", err)
	}
	n := len(whole.Changes)
	p.Must(whole.Close())
	if n < 50 {
		t.Fatalf("%d changes", n)
	}

	copies := t.TempDir()
	defer func() {
		if left, err := os.ReadDir(copies); err != nil || len(left) > 0 {
			t.Errorf("copies of the database are left: %v, %v", left, err)
		}
	}()
	change := func(fn func(dir string)) error {
		t.Helper()
		dir := filepath.Join(t.TempDir(), "x")
		p.Must(os.CopyFS(dir, os.DirFS(aside)))
		fn(dir)
		was := files(t, dir)
		l, err := Open(dir, copies, p.atFork())
		if err == nil {
			err = errors.Join(l.Script(io.Discard, Replay{Conflicts: true, Leased: true}), l.Close())
		}
		if now := files(t, dir); now != was {
			t.Fatalf("the directory changed:\n%s\n%s", was, now)
		}
		return err
	}
	db := func(dir string) string { return filepath.Join(dir, "snap", "db") }
	for name, c := range map[string]struct {
		is error
		fn func(dir string)
	}{
		"no database": {ErrNoDatabase, func(d string) { p.Must(os.Remove(db(d))) }},
		"no WAL": {walsurgery.ErrNoWAL, func(d string) {
			p.Must(os.RemoveAll(filepath.Join(d,
				"wal")))
		}},
		"neither": {ErrNoMember, func(d string) {
			p.Must(os.RemoveAll(filepath.Join(d, "wal")))
			p.Must(os.RemoveAll(filepath.Join(d, "snap")))
		}},
		"nothing": {ErrNoMember,
			func(d string) { p.Must(os.RemoveAll(d)); p.Must(os.Mkdir(d, 0o700)) }},
		"database cut": {member.ErrDatabase, func(d string) {
			p.Must(os.Truncate(db(d),
				20000))
		}},
		"database empty": {member.ErrDatabase, func(d string) { p.Must(os.Truncate(db(d), 0)) }},
		"database zeroed": {member.ErrDatabase, func(d string) {
			p.Must(os.WriteFile(db(d),
				make([]byte, 1<<16), 0o600))
		}},
		"a WAL from before the database": {member.ErrInconsistent, func(d string) {
			p.Must(os.RemoveAll(filepath.Join(d, "wal")))
			p.Must(os.CopyFS(filepath.Join(d, "wal"), os.DirFS(filepath.Join(old, "wal"))))
		}},
		"WAL damaged": {walsurgery.ErrCorrupt, func(d string) {
			b, err := os.ReadFile(segment(d))
			p.Must(err)
			b[2000] ^= 8
			p.Must(os.WriteFile(segment(d), b, 0o600))
		}},
		"whole": {nil, func(string) {}},
	} {
		err := change(c.fn)
		if !errors.Is(err, c.is) || (c.is == nil) != (err == nil) {
			t.Errorf("%s: %v, want %v", name, err, c.is)
		}
	}

	if testing.Short() {
		return
	}
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 2))
	orig, err := os.ReadFile(db(aside))
	p.Must(err)
	var used []int // pages with a head, not those with the rest of a large value
	for i := range len(orig) / 4096 {
		if h := orig[i*4096:]; binary.NativeEndian.Uint64(h) == uint64(i) &&
			(h[8] == 1 || h[8] == 2) {
			used = append(used, i)
		}
	}
	dir := filepath.Join(t.TempDir(), "x")
	p.Must(os.CopyFS(dir, os.DirFS(aside)))
	failed := 0
	for range 60 {
		b := append([]byte(nil), orig...)
		for range 1 + rnd.IntN(20) {
			page := used[rnd.IntN(len(used))]
			b[page*4096+rnd.IntN([]int{16, 200, 4096}[rnd.IntN(3)])] = byte(rnd.Uint32())
		}
		p.Must(os.WriteFile(db(dir), b, 0o600))
		l, err := Open(dir, copies, p.atFork())
		if err == nil {
			err = errors.Join(l.Script(io.Discard, Replay{Conflicts: true, Leased: true}), l.Close())
		}
		if err != nil {
			failed++
			if !errors.Is(err, member.ErrDatabase) && !errors.Is(err, member.ErrInconsistent) &&
				!errors.Is(err, fs.ErrNotExist) {
				t.Fatalf("an error of no class: %v", err)
			}
		}
	}
	if failed < 12 {
		t.Errorf("only %d of 60 damaged databases were noticed", failed)
	}
	t.Logf("%d of 60 damaged databases were noticed", failed)
}
