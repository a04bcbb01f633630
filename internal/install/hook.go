package install

import (
	"context"
	"errors"
	"os"
	"time"

	"twok/internal/install/systemd"
	"twok/internal/pair/control"
)

// CallAgent sends the request of a hook in etcd's unit to the agent of a data directory. At boot
// both units start together, so it tries again while systemd has only just started that agent.
//
// Errors: call's, such as control.ErrNoAgent.
func CallAgent(ctx context.Context, dataDir string, timeout time.Duration,
	call func(ctx context.Context, dataDir string) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout+time.Second) // the agent answers at timeout
	defer cancel()
	err := call(ctx, dataDir)
	for errors.Is(err, control.ErrNoAgent) && agentIsStarting(ctx, dataDir) {
		time.Sleep(50 * time.Millisecond)
		err = call(ctx, dataDir)
	}
	return err
}

// agentStartTime is more than an agent needs to open its socket.
const agentStartTime = 5 * time.Second

// agentIsStarting says whether systemd has just started an agent, as at boot.
func agentIsStarting(ctx context.Context, dataDir string) bool {
	if _, err := os.Stat(dataDir); err != nil || !systemd.Booted() {
		return false
	}
	for _, unit := range []string{agentUnit, superviseUnit} {
		s, err := systemd.Show(ctx, unit)
		if err == nil && s.PID != 0 && time.Since(s.Started) < agentStartTime {
			return true
		}
	}
	return false
}
