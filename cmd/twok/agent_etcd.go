package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"twok/internal/agent"
	"twok/internal/daemon"
	"twok/internal/etcdproc"
	"twok/internal/inherit"
)

// agentEtcd supervises etcd if its command was given. Otherwise somebody else runs etcd.
func agentEtcd(c *cli.Context, log *zap.Logger) *inherit.Follower {
	return &inherit.Follower{Remembered: agent.Remembered, Config: etcdproc.Config{
		DataDir: c.String("data-dir"), Argv: c.Args().Slice(), Logger: log,
		// Not SIGHUP: it would end etcd, as a hang-up ends the agent.
		Forward: []os.Signal{syscall.SIGUSR1, syscall.SIGUSR2},
	}}
}

// withEtcds are a command's settings, completed by those of its etcd.
type withEtcds struct {
	values
	taken inherit.Settings
}

func (w withEtcds) String(name string) string {
	return cmp.Or(w.taken.Value(name), w.values.String(name))
}

// given returns the settings that the user has given.
func given(v values) inherit.Given {
	return func(name string) string {
		if !v.IsSet(name) {
			return ""
		}
		return v.String(name)
	}
}

// errNoEtcd says that no etcd runs, and that no data directory was given.
var errNoEtcd = errors.New("no etcd runs on this machine, so its settings cannot be read")

// inheritedConfig is the agent's configuration, with what was not given taken from etcd.
func inheritedConfig(ctx context.Context, v values, log *zap.Logger, etcd *inherit.Follower,
) (agent.Config, error) {
	if _, err := arbiterStore(v.String("arbiter"), nil); err != nil { // also while etcd is down
		return agent.Config{}, err
	}
	found, err := etcd.Resolve(ctx, given(v))
	if err != nil {
		return agent.Config{}, findError(err)
	}
	cfg, err := agentConfig(withEtcds{v, found.Settings}, log, found.Etcd)
	if taken := found.Value("election-timeout"); taken != "" && err == nil {
		cfg.Election, err = daemon.ParseDuration(taken)
	}
	cfg.Inherited, cfg.Remember = found.Settings, found.Remember
	return cfg, err
}

// findError names the setting to give if the one etcd of this machine cannot be found.
func findError(err error) error {
	const flag = "give --data-dir (TWOK_DATA_DIR): "
	switch {
	case errors.Is(err, etcdproc.ErrNotRunning):
		return hint(errNoEtcd, "start etcd; in a container, share etcd's PID namespace; "+
			"or give --data-dir")
	case errors.Is(err, etcdproc.ErrSeveral):
		err = fmt.Errorf("%w; choose one with --data-dir", err) // the log shows no hint
		return hint(withCode(err, exitUsage), flag+"the directory of this pair's member")
	case errors.Is(err, etcdproc.ErrElsewhere):
		return hint(withCode(err, exitUsage), flag+"the path that etcd's directory has here")
	case errors.Is(err, inherit.ErrWrapped):
		return hint(withCode(err, exitUsage), flag+"the directory that the wrapper gives to etcd")
	case errors.Is(err, etcdproc.ErrK3s):
		return hint(err, "run etcd apart from k3s, as its external datastore: docs/limits.md#platforms")
	}
	return err
}

// logInherited logs what an agent has taken from etcd. The check "settings" logs what it could not.
func logInherited(log *zap.Logger, s inherit.Settings) {
	for _, t := range s.Taken {
		log.Info("taken from etcd", zap.String("setting", t.Name), zap.String("value", t.Value),
			zap.String("from", t.From))
	}
}
