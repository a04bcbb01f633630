package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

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
		Env: inherit.Without(os.Environ(), c.String("private-variables")),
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
	value := cmp.Or(w.taken.Value(name), w.values.String(name))
	if kind, isURL := strings.CutSuffix(name, "-url"); isURL && value != "" {
		return withScheme(value, w, kind)
	}
	return value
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

// ownEtcd returns how the etcd of this machine is reached, for a command that was given no
// endpoint. That is the etcd of TWOK_DATA_DIR, or the only one if it has the default port.
func ownEtcd(c *cli.Context) inherit.Settings {
	if c.IsSet("endpoints") || !slices.Equal(c.StringSlice("endpoints"), []string{ownEndpoint}) {
		return inherit.Settings{}
	}
	ctx, cancel := context.WithTimeout(c.Context, time.Second)
	defer cancel()
	dir := os.Getenv(envName("data-dir"))
	local, err := etcdproc.FindLocal(ctx, dir)
	if err != nil {
		return inherit.Settings{} // the default is tried, and its error is reported
	}
	s := inherit.Take(inherit.Of(local), given(c))
	url := cmp.Or(s.Value("client-url"), ownEndpoint)
	if dir == "" && !strings.HasSuffix(url, ":2379") {
		return inherit.Settings{}
	}
	return s
}

// withScheme completes HOST:PORT: with https if there are certificates of this kind, else http.
func withScheme(url string, v values, kind string) string {
	switch {
	case strings.Contains(url, "://") || strings.HasPrefix(url, "unix"):
		return url
	case v.String(kind+"-cert")+v.String(kind+"-ca") != "":
		return "https://" + url
	}
	return "http://" + url
}
