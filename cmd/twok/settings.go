package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"twok/internal/agent"
	"twok/internal/etcdproc"
)

// settingsEach is the time between two looks at --config-dir.
const settingsEach = time.Second

// atStart are the settings that need a restart, because they name open resources or the etcd.
var atStart = []string{"config-dir", "data-dir", "health-listen", "trace", "json"}

// settings are the flags of `twok agent` that come from the files of a directory. Each file has a
// flag's name and holds its value, as in a mounted ConfigMap. Names that begin with a dot are
// skipped, because they are Kubernetes' own. The command line and the environment win.
type settings struct {
	given map[string]string // by the command line or the environment
	files map[string]string // as last read
}

// before gives the command the settings of the directory, as if they had been typed.
func (s *settings) before(c *cli.Context) error {
	s.given = map[string]string{}
	for _, f := range c.Command.Flags {
		if name := f.Names()[0]; c.IsSet(name) {
			s.given[name] = fmt.Sprint(c.Value(name))
		}
	}
	dir := c.String("config-dir")
	if dir == "" {
		return nil
	}
	var err error
	if s.files, err = readSettings(dir); err == nil {
		err = s.apply(c, s.files)
	}
	return hint(withCode(err, exitUsage), "each file in --config-dir is named "+
		"as a flag of twok agent, such as claim-after, and holds its value")
}

func readSettings(dir string) (map[string]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("--config-dir: %w", err)
	}
	files := map[string]string{}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, e.Name())) // a symlink, in a ConfigMap's volume
		if err != nil {
			return nil, fmt.Errorf("--config-dir: %w", err)
		}
		files[e.Name()] = strings.TrimSpace(string(b))
	}
	return files, nil
}

// apply sets flags from the files, except those that the command line or the environment gave.
func (s *settings) apply(c *cli.Context, files map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		named := func(f cli.Flag) bool { return f.Names()[0] == name }
		known := slices.ContainsFunc(c.Command.Flags, named)
		if !known || typed[name] || name == "config-dir" || name == "json" {
			return fmt.Errorf("the file %s is no setting of twok agent", name)
		}
		if _, ok := s.given[name]; ok {
			continue
		}
		if err := c.Set(name, files[name]); err != nil {
			return fmt.Errorf("the setting %s is %q: %w", name, files[name], err)
		}
	}
	return nil
}

// withFiles is the command as it would be if it were started with these files now.
func (s *settings) withFiles(c *cli.Context, files map[string]string) (*cli.Context, error) {
	for _, name := range atStart {
		if _, typed := s.given[name]; !typed && files[name] != s.files[name] {
			return nil, fmt.Errorf("the setting %s changes with a restart of the agent only", name)
		}
	}
	cmd := agentCommand()
	set := flag.NewFlagSet("agent", flag.ContinueOnError)
	for _, f := range cmd.Flags {
		if err := f.Apply(set); err != nil {
			return nil, err
		}
	}
	next := cli.NewContext(c.App, set, nil)
	next.Command, next.Context = cmd, c.Context
	for name, value := range s.given {
		if err := next.Set(name, value); err != nil {
			return nil, fmt.Errorf("--%s: %w", name, err)
		}
	}
	return next, s.apply(next, files)
}

// runner runs one agent after another in one process, each with the settings of its time. etcd, the
// health endpoint and the trace outlive them.
type runner struct {
	settings
	log   *zap.Logger
	level zap.AtomicLevel
	etcd  etcdproc.Etcd
	trace *os.File

	now atomic.Pointer[agent.Agent]

	run  sync.Once
	life context.Context // etcd's
	end  chan error
}

// ServeHTTP is the endpoint of the agent that runs now.
func (r *runner) ServeHTTP(w http.ResponseWriter, q *http.Request) { r.now.Load().ServeHTTP(w, q) }

// make prepares an agent with a command's settings.
func (r *runner) make(c *cli.Context) (*agent.Agent, error) {
	level, err := validateAgentFlags(c)
	if err != nil {
		return nil, err
	}
	cfg, err := agentConfig(c, r.log, r.etcd)
	if err != nil {
		return nil, err
	}
	if err := sameDirectory(cfg); err != nil {
		return nil, err
	}
	if r.trace != nil {
		cfg.Trace = r.trace
	}
	cfg.RunEtcd = func(ctx context.Context) error {
		r.run.Do(func() { go func() { r.end <- r.etcd.Run(r.life) }() })
		<-ctx.Done()
		return nil
	}
	cfg.OnRest = tuneRuntime
	a, err := agent.New(cfg)
	if err != nil {
		return nil, withCode(err, exitUsage)
	}
	r.level.SetLevel(level)
	return a, nil
}

// runAgents runs the first agent, and another one whenever the settings have changed, until ctx
// ends.
func (r *runner) runAgents(ctx context.Context, c *cli.Context, first *agent.Agent) error {
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	r.life, r.end = life, make(chan error, 1)
	var err error
	for next := first; next != nil && err == nil; {
		var wg sync.WaitGroup
		watch, stop := context.WithCancel(ctx)
		this := next
		next = nil
		wg.Go(func() { next = r.nextAgent(watch, c, this) })
		err = this.Run(ctx)
		stop()
		wg.Wait()
		if next != nil {
			r.now.Store(next)
		}
	}
	end()
	started := true
	r.run.Do(func() { started = false }) // no agent got as far as running etcd
	if started {
		err = errors.Join(err, <-r.end)
	}
	return err
}

// nextAgent waits until the settings change, makes an agent with them, and asks the running agent
// to yield. Invalid settings are reported in log and status, and the running agent continues with
// its old settings.
func (r *runner) nextAgent(ctx context.Context, c *cli.Context, now *agent.Agent) *agent.Agent {
	dir := c.String("config-dir")
	if dir == "" {
		return nil
	}
	wrong := ""
	for t := time.NewTicker(settingsEach); ; {
		select {
		case <-ctx.Done():
			t.Stop()
			return nil
		case <-t.C:
		}
		files, err := readSettings(dir)
		if err == nil && maps.Equal(files, r.files) {
			if wrong != "" {
				wrong = ""
				now.Refused("")
				r.log.Info("the settings are right again")
			}
			continue
		}
		var next *agent.Agent
		if err == nil {
			var fresh *cli.Context
			if fresh, err = r.withFiles(c, files); err == nil {
				next, err = r.make(fresh)
			}
		}
		if err != nil {
			if text := oneLine(err.Error()); text != wrong {
				wrong = text
				now.Refused(text)
				r.log.Error("the new settings are not used", zap.Error(err))
			}
			continue
		}
		for name, value := range files {
			if r.files[name] != value {
				r.log.Info("a setting changed", zap.String("name", name),
					zap.String("from", r.files[name]), zap.String("to", value))
			}
		}
		r.files = files
		now.Yield()
		<-ctx.Done() // the running agent has ended
		t.Stop()
		return next
	}
}
