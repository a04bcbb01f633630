package agent

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"twok/arbiter/httpcas"
	etcdprocess "twok/internal/etcd/process"
	"twok/testing/lab"
	"twok/walsurgery"
)

// Of what is beside the WAL only the logs that this program set aside are removed, all but the
// newest, and none with anything in it that etcd does not put into a log.
func TestDiscardKeepsWhatIsNotOurs(t *testing.T) {
	a := sectionAgent(t)
	wal := a.cfg().walDir()
	id := strconv.FormatUint(a.section.log.Summary().MemberID, 16)
	if err := a.section.log.Close(); err != nil {
		t.Fatal(err)
	}
	segment := ""
	beside := func(name string, at int, files ...string) {
		t.Helper()
		dir := wal + name
		if err := os.CopyFS(dir, os.DirFS(wal)); err != nil {
			t.Fatal(err)
		}
		segs, err := filepath.Glob(filepath.Join(dir, "*.wal"))
		if err != nil || len(segs) == 0 {
			t.Fatal(segs, err)
		}
		segment = segs[0]
		for _, f := range files {
			if err := os.WriteFile(filepath.Join(dir, f), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		when := time.Unix(int64(1e9+at), 0)
		if err := os.Chtimes(dir, when, when); err != nil {
			t.Fatal(err)
		}
	}
	beside(".before-"+id, 1)
	beside(".before-"+id+".1", 2, "notes.txt")
	beside(".before-upgrade", 3)
	beside(".before-20261130", 4)
	beside(".before-"+id+".2", 5, filepath.Base(segment)+".broken", filepath.Base(segment)+".broken.1", "0.tmp")
	beside(".before-"+id+".3", 6)
	beside(".before-"+id+"-mine", 7)
	if err := a.discardOldWALs(); err != nil {
		t.Fatal(err)
	}
	for name, kept := range map[string]bool{
		id: false, id + ".1": true, "upgrade": true, "20261130": true, id + ".2": false, id + ".3": true, id + "-mine": true,
	} {
		if _, err := os.Stat(filepath.Join(wal+".before-"+name, filepath.Base(segment))); (err == nil) != kept {
			t.Errorf("%s: kept %v, should be %v: %v", name, err == nil, kept, err)
		}
	}
	if _, err := os.Stat(filepath.Join(wal+".before-"+id+".1", "notes.txt")); err != nil {
		t.Error(err)
	}
}

// A log that was replaced when the agent was killed gets its name when the pair is whole, as if
// nothing had happened: what is beside the WAL does not stay under a name that nobody looks at.
func TestDiscardNamesReplacedLog(t *testing.T) {
	a := sectionAgent(t)
	if err := a.section.log.Close(); err != nil {
		t.Fatal(err)
	}
	aside, err := walsurgery.RewriteID(a.log, a.cfg().walDir(), 0x77)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(aside, a.cfg().walDir()+".staging-77"); err != nil { // killed after the exchange
		t.Fatal(err)
	}
	if err := a.discardOldWALs(); err != nil {
		t.Fatal(err)
	}
	left, err := filepath.Glob(a.cfg().walDir() + ".*")
	if err != nil || len(left) != 1 || left[0] != aside {
		t.Errorf("%q, %v; want %q", left, err, aside)
	}
}

// An agent that starts ends an etcd that has a replaced database open: its predecessor was killed
// between the exchange of the member directory and the end of the etcd that waited for the old
// lock.
func TestStrayEtcdIsEvicted(t *testing.T) {
	data := t.TempDir()
	snap := filepath.Join(data, "member.prepared-00000000000000aa", "snap")
	if err := os.MkdirAll(snap, 0o700); err != nil {
		t.Fatal(err)
	}
	named := filepath.Join(t.TempDir(), "etcd") // a program of another name is left alone
	if out, err := exec.Command("cp", "/bin/sleep", named).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	stray := exec.Command(named, "600")
	db, err := os.Create(filepath.Join(snap, "db"))
	if err != nil {
		t.Fatal(err)
	}
	stray.ExtraFiles = []*os.File{db}
	if err := stray.Start(); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- stray.Wait() }()
	t.Cleanup(func() { _ = stray.Process.Kill() }) // it may have ended

	etcd, err := etcdprocess.NewSignal(etcdprocess.Config{DataDir: data})
	if err != nil {
		t.Fatal(err)
	}
	reg, err := httpcas.New(httpcas.Config{URL: "http://127.0.0.1:1/pair"})
	if err != nil {
		t.Fatal(err)
	}
	a, err := New(Config{DataDir: data, ClientURL: "http://127.0.0.1:1", PeerURL: "http://127.0.0.1:1", Arbiter: reg, Etcd: etcd})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	run := make(chan error, 1)
	go func() { run <- a.Run(ctx) }()
	select {
	case <-ended:
	case <-time.After(lab.WaitTimeout):
		t.Error("the stray process goes on")
	}
	cancel()
	if err := <-run; err != nil {
		t.Error(err)
	}
}
