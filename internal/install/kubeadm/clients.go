package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"twok/internal/cri"
	"twok/internal/daemon"
	"twok/internal/install"
	"twok/internal/install/systemd"
)

// client is a part of Kubernetes that has a kubeconfig on the node.
type client struct {
	check      string // the name of its check
	program    string
	kubeconfig string
	unit       string // empty: it is a static pod
}

var clients = []client{
	{check: "kubelet", program: "kubelet", kubeconfig: install.KubeletKubeconfig,
		unit: "kubelet.service"},
	{check: "controller-manager", program: "kube-controller-manager",
		kubeconfig: "/etc/kubernetes/controller-manager.conf"},
	{check: "scheduler", program: "kube-scheduler", kubeconfig: "/etc/kubernetes/scheduler.conf"},
}

// runsHere says whether this node has the client.
func (c client) runsHere() bool {
	if c.unit != "" {
		return true
	}
	_, err := os.Stat(filepath.Join(manifestDir, c.program+".yaml"))
	return err == nil
}

// restartEffect is what people notice of a restart.
func (c client) restartEffect() string {
	if c.unit != "" {
		return "pods keep running, and may be unready for a moment"
	}
	return "if it leads, the next leader begins within 15 s"
}

// restart gives the client another server, and returns the process that it has ended.
func (c client) restart(ctx context.Context, to server, log io.Writer) (old process, err error) {
	if err := writeServer(c.kubeconfig, to); err != nil {
		return old, err
	}
	ps, err := readProcesses()
	if err != nil {
		return old, err
	}
	old = ps.find(c.program)
	if c.unit != "" {
		err = systemd.Restart(ctx, log, c.unit)
	} else if old.pid != 0 {
		err = syscall.Kill(old.pid, syscall.SIGTERM) // the kubelet starts it again
	}
	if err != nil && !errors.Is(err, syscall.ESRCH) {
		return old, fmt.Errorf("restart %s: %w", c.program, err)
	}
	return old, nil
}

// move restarts the client with another server, and waits for its connection.
func (c client) move(ctx context.Context, to server, timeout time.Duration, log io.Writer) error {
	old, err := c.restart(ctx, to, log)
	if err != nil {
		return err
	}
	// A static pod that was restarted shortly before would wait for the kubelet's back-off.
	endBackOffAt := time.Now().Add(5 * time.Second)
	return await(ctx, timeout, log, c.program+" to connect to "+to.URL, func() error {
		ps, err := readProcesses()
		if err != nil {
			return err
		}
		p := ps.find(c.program)
		if p.pid == 0 && c.unit == "" && time.Now().After(endBackOffAt) {
			endBackOffAt = time.Now().Add(timeout) // once
			return errors.Join(errors.New("it does not run"), endBackOff(ctx, c.program, c.kubeconfig))
		}
		return ps.expectRoute(p, old.pid, to)
	})
}

// expectRoute says why a process is not the successor of another one, connected to a server.
func (ps processes) expectRoute(p process, oldPID int, to server) error {
	switch r := ps.routeOf(p); {
	case r == notRunning:
		return errors.New("it does not run")
	case p.pid == oldPID:
		return errors.New("it has not restarted")
	case r == notConnected:
		return errors.New("it has no connection")
	case (r == throughProxy) != to.isProxy():
		return errors.New("it is connected to another server")
	}
	return nil
}

// endBackOff makes the kubelet start a static pod that mounts a path. It does nothing under a
// runtime that is not found.
func endBackOff(ctx context.Context, name, hostPath string) error {
	container := cri.Container{Name: name, HostPath: hostPath}
	endpoint := cri.Find(ctx, container)
	if endpoint == "" {
		return nil
	}
	_, err := cri.EndBackOff(ctx, endpoint, container)
	return err
}

// await calls try until it succeeds. If that takes a moment, it says what it waits for.
func await(ctx context.Context, timeout time.Duration, log io.Writer, what string,
	try func() error) error {
	end := time.Now().Add(timeout)
	for first := true; ; first = false {
		err := try()
		switch {
		case err == nil:
			return nil
		case time.Now().After(end):
			return fmt.Errorf("waited %v for %s: %w", timeout, what, err)
		case first:
			fmt.Fprintln(log, "waiting for", what)
		}
		if !daemon.Sleep(ctx, 500*time.Millisecond) {
			return ctx.Err()
		}
	}
}
