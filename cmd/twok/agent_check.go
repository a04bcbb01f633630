package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"
	"go.uber.org/zap"

	"twok/internal/agent"
	"twok/internal/inherit"
	"twok/internal/preflight"
)

// agentCheck is `twok agent --check`.
func agentCheck(c *cli.Context) error {
	cfg, err := inheritedConfig(c.Context, c, zap.NewNop(), agentEtcd(c, zap.NewNop()))
	if err != nil {
		return err
	}
	if err := cfg.Default().Validate(); err != nil {
		return withCode(err, exitUsage)
	}
	cfg.Doubts = unknownVariables(c.App, c.Command, os.Environ())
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
			Taken   []inherit.Setting  `json:"taken"`
			Checks  []preflight.Result `json:"checks"`
		}{len(refused) == 0, cfg.DataDir, cfg.ArbiterName,
			append([]inherit.Setting{}, cfg.Inherited.Taken...), rs})
	} else {
		err = errors.Join(showTaken(c.App.Writer, cfg.Inherited.Taken), preflight.Show(c.App.Writer, rs))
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

// showTaken lists the settings that were taken from etcd.
func showTaken(out io.Writer, taken []inherit.Setting) error {
	if len(taken) == 0 {
		return nil
	}
	fmt.Fprintln(out, "TAKEN FROM ETCD")
	w, row := newTable(out)
	for _, t := range taken {
		row("  --"+t.Name, "%s\t%s", t.Value, t.From)
	}
	fmt.Fprintln(w)
	return w.Flush()
}
