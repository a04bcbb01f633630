package agent

import (
	"context"
	"errors"
	"os"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/pair/agentreport"
)

// watchBinary keeps Status.BinaryReplaced until ctx ends. A package's upgrade restarts no service.
func (a *Agent) watchBinary(ctx context.Context) {
	path, pathErr := os.Executable()
	running, err := os.Stat("/proc/self/exe")
	if err := errors.Join(pathErr, err); err != nil {
		a.log.Debug("an upgrade of the binary will not be noticed", zap.Error(err))
		return
	}
	for clock.Sleep(ctx, agentreport.RenewInterval) {
		installed, err := os.Stat(path)
		a.binaryReplaced.Store(err == nil && !os.SameFile(running, installed))
	}
}
