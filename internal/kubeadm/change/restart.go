package change

import (
	"context"
	"fmt"
	"io"
	"time"

	"twok/internal/clock"
	"twok/internal/cri"
)

// RestartTimeout is what kubeadm gives a part of the control plane to become healthy.
const RestartTimeout = 4 * time.Minute

// EndBackOff makes the kubelet start a static pod that mounts a path. It does nothing under a
// runtime that is not found.
func EndBackOff(ctx context.Context, name, hostPath string) error {
	container := cri.Container{Name: name, HostPath: hostPath}
	endpoint := cri.Find(ctx, container)
	if endpoint == "" {
		return nil
	}
	_, err := cri.EndBackOff(ctx, endpoint, container)
	return err
}

// Await calls try until it succeeds. If that takes a moment, it says what it waits for.
func Await(ctx context.Context, timeout time.Duration, log io.Writer, what string,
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
		if !clock.Sleep(ctx, 500*time.Millisecond) {
			return ctx.Err()
		}
	}
}
