package statefile

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"twok/internal/pair/failover"
	"twok/internal/pair/member"
)

// What an agent leaves in a data directory belongs to the directory's owner, also when it ran as
// root: the next one may run as etcd's user.
func TestStateFileBelongsToOwner(t *testing.T) {
	dir, uid := t.TempDir(), os.Geteuid()
	if uid == 0 {
		uid = 12345
		if err := os.Chown(dir, uid, uid); err != nil {
			t.Fatal(err)
		}
	}
	lock, err := member.AgentLock(dir)
	if err != nil {
		t.Fatal(err)
	}
	m, _, err := Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.SetOwnClaim(failover.Own{RecordID: "r", Generation: 2}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{Name, member.AgentLockName} {
		var st unix.Stat_t
		if err := unix.Stat(filepath.Join(dir, name), &st); err != nil || int(st.Uid) != uid {
			t.Errorf("%s: owner %d, want %d; %v", name, st.Uid, uid, err)
		}
	}
	if err := lock.Close(); err != nil {
		t.Error(err)
	}
}

// The name under which a store passed is kept when the member has another ID, and when the store
// fails; a store that passes under the new one replaces it.
func TestScratchID(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		arbiter      string
		as           uint64 // of SetProbed
		member, want uint64 // of scratchID, after a restart
	}{
		{"", 0, 7, 7}, // failed, and never passed
		{"one", 7, 7, 7},
		{"one", 7, 8, 7},
		{"", 0, 8, 7},
		{"two", 8, 8, 8},
		{"two", 8, 9, 8},
	} {
		m, _, err := Load(dir)
		if err == nil {
			err = m.SetProbed(c.arbiter, c.as)
		}
		if err != nil {
			t.Fatal(err)
		}
		if m, _, err = Load(dir); err != nil {
			t.Fatal(err)
		}
		if got := m.ScratchID(c.member); got != c.want || m.ProbedArbiter() != c.arbiter {
			t.Errorf("%+v: as %d, passed %q", c, got, m.ProbedArbiter())
		}
	}
}

// A generation that could not be written, since the disk was full or read-only, is written with the
// next read of the same: the core, and the next agent, must not take a lower one (P17).
func TestGenerationIsWrittenLater(t *testing.T) {
	dir := t.TempDir()
	m, _, err := Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	blocked := filepath.Join(dir, Name+".tmp")
	if err := os.Mkdir(blocked, 0o700); err != nil {
		t.Fatal(err)
	}
	for range 2 { // each attempt says so
		if _, err := m.RecordGeneration("r", 7); err == nil {
			t.Fatal("a write to a directory")
		}
	}
	if err := os.Remove(blocked); err != nil {
		t.Fatal(err)
	}
	if _, err := m.RecordGeneration("r", 7); err != nil {
		t.Fatal(err)
	}
	written, err := os.Stat(m.path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.RecordGeneration("r", 7); err != nil {
		t.Fatal(err)
	}
	if again, err := os.Stat(m.path); err != nil || !os.SameFile(written, again) {
		t.Errorf("written again, although nothing was due; %v", err)
	}
	if m, _, err = Load(dir); err != nil {
		t.Fatal(err)
	}
	if before, err := m.RecordGeneration("r", 6); err != nil || before != 7 {
		t.Errorf("the next agent remembers generation %d, %v, want 7", before, err)
	}
}

// The agent's status depends on this while the disk hangs.
func TestGenerationIsSeenBeforeItIsWritten(t *testing.T) {
	m, _, err := Load(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	m.writing.Lock()
	written := make(chan error)
	go func() {
		_, err := m.RecordGeneration("pair", 5)
		written <- err
	}()
	for end := time.Now().Add(time.Minute); m.GenerationsSeen()["pair"] != 5; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the generation is not seen while its write waits")
		}
	}
	m.writing.Unlock()
	if err := <-written; err != nil {
		t.Fatal(err)
	}
}
