package process

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"twok/testing/lab"
)

// An etcd of any name is found and stopped. A tool that has its database open is neither.
func TestToolIsNoEtcd(t *testing.T) {
	s := lab.NewNode(t, "3.7")
	renamed := filepath.Join(t.TempDir(), "store")
	argv := s.Command()
	if out, err := exec.Command("cp", argv[0], renamed).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	run := func(cmd *exec.Cmd) int {
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Kill() // it may have ended
			_ = cmd.Wait()         // it was killed
		})
		return cmd.Process.Pid
	}
	e := newSignalled(t, s)
	etcd := run(exec.Command(renamed, argv[1:]...))
	lab.Until(t, "the renamed etcd is found", func() bool { return e.Process().PID == etcd })

	db, err := os.OpenFile(filepath.Join(s.DataDir, database), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	sleep := exec.Command("sleep", "600")
	sleep.ExtraFiles = []*os.File{db}
	tool := run(sleep)
	if err := e.Stop(lab.Context(t)); err != nil {
		t.Fatal(err)
	}
	if ended, err := unix.Wait4(tool, nil, unix.WNOHANG, nil); ended != 0 || err != nil {
		t.Errorf("the tool was ended: %v", err)
	}
	if _, err := e.Flags(lab.Context(t)); err == nil || e.Process().Running {
		t.Errorf("the tool counts as etcd: %+v", e.Process())
	}
}
