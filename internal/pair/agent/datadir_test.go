package agent

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"
)

// What lies on a directory that was mounted over the agent's since its start is not started: the
// agent's lock and state file are another directory's. The agent's own, put back, is.
func TestDataMountedOver(t *testing.T) {
	data := t.TempDir()
	a := &Agent{executor: executor{config: inForce(Config{DataDir: data, Logger: zap.NewNop()}), log: zap.NewNop(), hooks: noHooks{}}}
	var err error
	if a.dir, err = os.Stat(data); err != nil {
		t.Fatal(err)
	}
	may := func(when string, want bool) {
		t.Helper()
		if got := !a.isBlank(); got != want || a.dataIsBlank() == want {
			t.Errorf("%s: may start %t, blank %t; want %t", when, got, a.dataIsBlank(), want)
		}
	}
	wal := os.DirFS(filepath.Join("..", "..", "..", "walsurgery", "testdata", "wal-3.6"))
	may("empty", false)
	if err := os.Rename(data, data+".below"); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(filepath.Join(data, "member", "wal"), wal); err != nil {
		t.Fatal(err)
	}
	may("another directory", false)
	if err := errors.Join(os.Rename(data, data+".other"), os.Rename(data+".below", data)); err != nil {
		t.Fatal(err)
	}
	may("its own, empty", false)
	if err := os.CopyFS(a.cfg().walDir(), wal); err != nil {
		t.Fatal(err)
	}
	may("its own, with data", true)
	if err := os.RemoveAll(filepath.Join(data, "member")); err != nil {
		t.Fatal(err)
	}
	may("emptied again", false)
	a.endBlankHold(false)
	may("released by a critical section", false)
	a.endBlankHold(true)
	if a.dataIsBlank() || a.isBlank() {
		t.Error("the core knows that there is no record: it may begin")
	}
}
