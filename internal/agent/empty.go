package agent

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"twok/internal/member"
)

// lockDataDir takes the agent's lock. An empty directory stays empty (member.Empty): signLater then
// waits for etcd's files, and adds the agent's own. Otherwise signLater does nothing.
func (a *Agent) lockDataDir() (l *member.DirectoryLock, signLater func(context.Context),
	err error) {
	if l, err = member.LockDirectory(a.cfg.DataDir); err != nil {
		return nil, nil, err
	}
	if !member.Empty(a.cfg.DataDir) {
		if err := l.Sign(); err != nil {
			return nil, nil, errors.Join(err, l.Close())
		}
		return l, func(context.Context) {}, nil
	}
	return l, func(ctx context.Context) {
		for member.Empty(a.cfg.DataDir) {
			if !sleep(ctx, a.cfg.Tick) {
				return
			}
		}
		behind := func(*memoryFile) bool { return a.mem.due }
		if err := errors.Join(l.Sign(), a.mem.change(behind)); err != nil {
			a.log.Warn("the agent's files in the data directory", zap.Error(err))
		}
	}, nil
}
