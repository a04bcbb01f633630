package process

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"twok/testing/lab"
)

// Whenever etcd exits, a search returns all of it, or says that it does not run.
func TestFindLocalBesideARestartLoop(t *testing.T) {
	node := lab.NewNode(t, "3.7")
	node.StartLoop()
	e := newSignalled(t, node)
	ctx := lab.Context(t)
	for round := range 20 {
		lab.Until(t, "etcd runs", func() bool {
			_, err := FindLocal(ctx, node.DataDir)
			return err == nil
		})
		lab.Until(t, "etcd is seen", func() bool { return e.Process().Running })
		id := e.Process().StartID
		killed := make(chan error, 1)
		time.AfterFunc(time.Duration(round)*100*time.Microsecond, func() {
			killed <- syscall.Kill(id.PID, syscall.SIGKILL)
		})
		for {
			l, err := e.describe(ctx, id)
			if errors.Is(err, ErrNotRunning) {
				break
			}
			if err != nil || l.Parent == 0 || l.WorkDir == "" || l.Flags.Name != node.Name {
				t.Fatalf("%+v, %v", l, err)
			}
		}
		if err := <-killed; err != nil {
			t.Fatal(err)
		}
		if _, err := FindLocal(ctx, node.DataDir); err != nil && !errors.Is(err, ErrNotRunning) {
			t.Fatal(err)
		}
	}
}
