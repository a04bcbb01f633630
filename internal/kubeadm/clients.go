package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"twok/internal/install/systemd"
	"twok/internal/kubeadm/change"
	"twok/internal/kubeadm/facts"
)

const apiserverRestartEffect = "the others keep serving, " +
	"and pods that use it reconnect within seconds"

// restartEffect is what people notice of a restart.
func restartEffect(c facts.Client) string {
	if c.Unit != "" {
		return "pods keep running, and may be unready for a moment"
	}
	return "if it is the leader, a new one takes over within 15 s"
}

// restartClient gives the client another server, and returns the process that it has ended.
func restartClient(ctx context.Context, c facts.Client, to facts.Server,
	log io.Writer) (old facts.Process, err error) {
	if err := change.WriteServer(c.Kubeconfig, to); err != nil {
		return old, err
	}
	ps, err := facts.ReadProcesses()
	if err != nil {
		return old, err
	}
	old = ps.Find(c.Program)
	if c.Unit != "" {
		err = systemd.Restart(ctx, log, c.Unit)
	} else if old.PID != 0 {
		err = syscall.Kill(old.PID, syscall.SIGTERM) // the kubelet starts it again
	}
	if err != nil && !errors.Is(err, syscall.ESRCH) {
		return old, fmt.Errorf("restart %s: %w", c.Program, err)
	}
	return old, nil
}

// moveClient restarts the client with another server, and waits for its connection.
func moveClient(ctx context.Context, c facts.Client, to facts.Server, timeout time.Duration,
	log io.Writer) error {
	old, err := restartClient(ctx, c, to, log)
	if err != nil {
		return err
	}
	// A static pod that was restarted shortly before would wait for the kubelet's back-off.
	endBackOffAt := time.Now().Add(5 * time.Second)
	return change.Await(ctx, timeout, log, c.Program+" to connect to "+to.URL, func() error {
		ps, err := facts.ReadProcesses()
		if err != nil {
			return err
		}
		p := ps.Find(c.Program)
		if p.PID == 0 && c.Unit == "" && time.Now().After(endBackOffAt) {
			endBackOffAt = time.Now().Add(timeout) // once
			return errors.Join(errors.New("it is not running"),
				change.EndBackOff(ctx, c.Program, c.Kubeconfig))
		}
		return ps.ExpectRoute(p, old.PID, to)
	})
}
