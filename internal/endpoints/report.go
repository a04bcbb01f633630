package endpoints

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/ui"
)

// This file has the results of --check and --remove.

// CheckReport is the result of `twok endpoints --check`.
type CheckReport struct {
	OK bool `json:"ok"`
	Status
}

// CheckSettings completes the settings, and runs Check.
func CheckSettings(ctx context.Context, cfg Config, _ daemon.Process) (daemon.Report, error) {
	if err := cfg.Complete(); err != nil {
		return nil, err
	}
	st, err := Check(ctx, cfg)
	r := CheckReport{Status: st}
	r.OK = r.Err() == nil
	return r, Explain(err)
}

// Err is about the first problem that is not expected.
func (r CheckReport) Err() error {
	for _, p := range r.Problems {
		if !p.Expected() {
			return ui.Hint(errors.New(p.Detail), p.Remedy)
		}
	}
	return nil
}

// Show implements daemon.Report.
func (r CheckReport) Show(out io.Writer) error {
	w, row := ui.NewTable(out)
	row("node", "%s", r.Node)
	if r.Address != "" {
		row("server", "%s is %s", r.Address, r.Server)
	}
	for _, s := range r.Slices {
		row("slice", "%s: ready %s; for zones %s", s.Name,
			cmp.Or(strings.Join(s.Ready, ", "), "none"), cmp.Or(strings.Join(s.Hints, ", "), "none"))
	}
	for _, p := range r.Problems {
		kind := "problem"
		if p.Expected() {
			kind = "note"
		}
		row(kind, "%s: %s", p.Code, p.Detail)
		row("", "to do: %s", p.Remedy)
	}
	return w.Flush()
}

// RemoveReport is the result of `twok endpoints --remove`.
type RemoveReport struct {
	Deleted []string `json:"deleted"`

	err error // what ended it after some slices were deleted
}

// RemoveSlices completes the settings, and runs Remove.
func RemoveSlices(ctx context.Context, cfg Config, p daemon.Process) (daemon.Report, error) {
	if err := cfg.Complete(); err != nil {
		return nil, err
	}
	if cfg.Mode == daemon.Observe {
		return nil, ui.UsageError("--remove deletes slices, so it cannot be combined with --mode observe")
	}
	deleted, err := Remove(ctx, cfg, func(text string) { fmt.Fprintln(p.Stderr, text) })
	if err != nil && len(deleted) == 0 {
		return nil, Explain(err)
	}
	return RemoveReport{Deleted: append([]string{}, deleted...), err: Explain(err)}, nil
}

// Err implements daemon.Report.
func (r RemoveReport) Err() error { return r.err }

// Show implements daemon.Report.
func (r RemoveReport) Show(out io.Writer) error {
	text := "there are no slices managed by twok\n"
	if len(r.Deleted) > 0 {
		text = ""
	}
	for _, name := range r.Deleted {
		text += "deleted endpointslice/" + name + "\n"
	}
	_, err := io.WriteString(out, text)
	return err
}

// Explain adds a remedy and an exit code to the errors of this package.
func Explain(err error) error {
	switch {
	case errors.Is(err, ErrThroughService):
		return ui.Hint(ui.WithCode(err, ui.ExitUsage),
			"use the local twok proxy, such as --server https://127.0.0.1:7445")
	case errors.Is(err, ErrWouldBeEmpty):
		return ui.Hint(err, "nothing was deleted; first restart the apiservers "+
			"without --endpoint-reconciler-type=none")
	case errors.Is(err, ErrStillPublished):
		return ui.Hint(err, "stop twok endpoints on each node, and repeat this command")
	case errors.As(err, new(*kube.ConfigError)):
		return ui.Hint(ui.WithCode(err, ui.ExitUsage), "set --kubeconfig")
	}
	return err
}
