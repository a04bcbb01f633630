package main

import (
	"fmt"
	"os/signal"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"twok/internal/agent"
	"twok/internal/preflight"
)

// agentCheck is `twok agent --check`.
func agentCheck(c *cli.Context) error {
	etcd, err := agentEtcd(c, zap.NewNop())
	if err != nil {
		return err
	}
	cfg, err := agentConfig(c.Context, c, zap.NewNop(), etcd)
	if err != nil {
		return err
	}
	if err := cfg.Default().Validate(); err != nil {
		return withCode(err, exitUsage)
	}
	ctx, stop := signal.NotifyContext(c.Context, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if !c.Bool("json") {
		cfg.Progress = func(what string) { fmt.Fprintln(c.App.ErrWriter, "checking", what) }
	}
	rs, err := agent.Check(ctx, cfg)
	if err != nil {
		return err
	}
	refused := preflight.Names(rs, preflight.Refused)
	if c.Bool("json") {
		err = printJSON(c, struct {
			OK      bool               `json:"ok"`
			DataDir string             `json:"data_dir"`
			Arbiter string             `json:"arbiter"`
			Checks  []preflight.Result `json:"checks"`
		}{len(refused) == 0, cfg.DataDir, cfg.ArbiterName, rs})
	} else {
		err = preflight.Show(c.App.Writer, rs)
	}
	if err == nil && len(refused) > 0 {
		verdict := "this member cannot be armed"
		if !preflight.Unarms(rs) {
			verdict = "this member can take over, but these have to be put right"
		}
		err = hint(fmt.Errorf("%s: %s", verdict, strings.Join(refused, ", ")),
			"docs/operations.md#check-"+refused[0]+" explains the first one")
	}
	return err
}
