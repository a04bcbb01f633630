package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"twok/internal/daemon"
	"twok/internal/daemon/check"
	"twok/internal/ui"
)

// Report is the result of `twok kubeadm check`, and the watcher's /health.
type Report struct {
	OK     bool           `json:"ok"` // no check fails
	Node   string         `json:"node"`
	Role   string         `json:"role"` // control-plane or worker
	Checks []check.Result `json:"checks"`

	Reload daemon.Reload `json:"reload,omitzero"`
}

func reportOf(f *facts) Report {
	r := Report{Node: f.node.name, Role: f.node.role(), Checks: evaluate(f)}
	r.OK = len(r.failed()) == 0
	return r
}

func (n node) role() string {
	if n.isControlPlane() {
		return "control-plane"
	}
	return "worker"
}

func (r Report) failed() []string { return check.Names(r.Checks, check.Refused) }

// Check says what is protected on this node and in the cluster. It changes nothing. Until wait is
// over, it checks again as long as a check fails, and logs which.
func Check(ctx context.Context, wait time.Duration, log io.Writer) (Report, error) {
	end := time.Now().Add(wait)
	for said := ""; ; {
		r, err := checkOnce(ctx)
		if err != nil || r.OK || !time.Now().Before(end) {
			return r, err
		}
		if failing := strings.Join(r.failed(), ", "); failing != said {
			fmt.Fprintln(log, "waiting for these checks to pass:", failing)
			said = failing
		}
		if !daemon.Sleep(ctx, time.Second) {
			return r, ctx.Err()
		}
	}
}

func checkOnce(ctx context.Context) (Report, error) {
	f, a, err := gather(ctx)
	if err != nil {
		return Report{}, err
	}
	defer a.close()
	if f.apiErr == nil {
		f.apiErr = f.findOtherClients(ctx, a)
	}
	if f.apiErr == nil && f.node.isControlPlane() {
		f.survey, f.surveyErr = readSurvey(ctx, a)
	}
	return reportOf(f), ctx.Err()
}

var stateWords = map[check.State]string{
	check.OK: "ok", check.Warning: "warning", check.Refused: "FAILED", check.NotChecked: "unknown",
}

// Show implements daemon.Report.
func (r Report) Show(out io.Writer) error {
	verdict := "is protected"
	if !r.OK {
		verdict = "or its cluster is NOT protected"
	}
	fmt.Fprintf(out, "The %s node %s %s.\n\n", r.Role, r.Node, verdict)
	w, row := ui.NewTable(out)
	for _, c := range r.Checks {
		row(c.Name, "%s\t%s", stateWords[c.State], c.Detail)
		if c.Remedy != "" {
			row("", "\tto do: %s", c.Remedy)
		}
	}
	return w.Flush()
}

// Err implements daemon.Report.
func (r Report) Err() error {
	if r.OK {
		return nil
	}
	return errors.New("these checks fail: " + strings.Join(r.failed(), ", "))
}
