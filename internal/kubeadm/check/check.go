package check

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"twok/internal/clock"
	"twok/internal/daemon"
	"twok/internal/daemon/check"
	"twok/internal/kubeadm/facts"
	"twok/internal/ui"
	"twok/internal/watch"
)

// Report is the result of `twok kubeadm check`, and the watcher's /health.
type Report struct {
	OK     bool           `json:"ok"` // no check fails
	Node   string         `json:"node"`
	Role   string         `json:"role"` // control-plane, worker or clusterRole
	Checks []check.Result `json:"checks"`
	// MayStop is the node of --may-stop. OK is then the answer.
	MayStop string `json:"may_stop,omitempty"`

	Reload daemon.Reload `json:"reload,omitzero"`
}

// clusterRole is that of a report which was made on no node.
const clusterRole = "cluster"

func reportOf(f *facts.Facts) Report {
	r := Report{Node: f.Node.Name, Role: f.Node.Role(), Checks: evaluate(f)}
	if f.IsRemote {
		r.Role = clusterRole
	}
	r.OK = len(r.Failed()) == 0
	return r
}

// OfRound is the report of a watcher's round. It leaves out the checks whose facts only Run reads.
func OfRound(f *facts.Facts) Report {
	r := reportOf(f)
	r.Checks = slices.DeleteFunc(r.Checks,
		func(c check.Result) bool { return c.Name == "other-clients" || c.Detail == notSurveyed })
	return r
}

// OfError is the report of a machine whose facts cannot be gathered.
func OfError(err error) Report {
	noNode := failed(ui.OneLine(err.Error()), cmp.Or(ui.HintOf(err), "twok kubeadm check"))
	noNode.Name = "node"
	return Report{Checks: []check.Result{noNode}}
}

// Failed names the checks that fail.
func (r Report) Failed() []string { return check.Names(r.Checks, check.Refused) }

// FailedOnNode names those of them that the node reports as its own.
func (r Report) FailedOnNode() []string { return slices.DeleteFunc(r.Failed(), isOfCluster) }

// Options are those of Run.
type Options struct {
	// Wait is how long it checks again while a check fails.
	Wait time.Duration
	// MayStop names a node that is to go down, for one more check.
	MayStop string
}

// Run says what is protected on this node and in the cluster. It changes nothing.
func Run(ctx context.Context, o Options, log io.Writer) (Report, error) {
	return repeat(ctx, o, gatherAll, log)
}

type gatherer func(context.Context) (*facts.Facts, error)

func repeat(ctx context.Context, o Options, gather gatherer, log io.Writer) (Report, error) {
	end := time.Now().Add(o.Wait)
	for said := ""; ; {
		r, err := checkOnce(ctx, gather, strings.ToLower(o.MayStop))
		if err != nil || r.OK || !time.Now().Before(end) {
			return r, err
		}
		if failing := strings.Join(r.Failed(), ", "); failing != said {
			fmt.Fprintln(log, "waiting for these checks to pass:", failing)
			said = failing
		}
		if !clock.Sleep(ctx, time.Second) {
			return r, ctx.Err()
		}
	}
}

func gatherAll(ctx context.Context) (*facts.Facts, error) {
	f, a, err := facts.Gather(ctx)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	if f.Watcher.IsPresent() {
		f.ReadSteering(ctx)
	}
	if f.APIErr == nil {
		f.APIErr = f.FindOtherClients(ctx, a)
	}
	if f.APIErr == nil && f.Node.IsControlPlane() {
		f.Survey, f.SurveyErr = facts.ReadSurvey(ctx, a)
	}
	if f.Survey != nil {
		f.Survey.TryStandIns(ctx, facts.Through(facts.ControllerKubeconfig, facts.ProxyServer))
	}
	if f.Survey != nil && len(f.Survey.Overrides) > 0 {
		f.FindUncertified(ctx)
	}
	return f, nil
}

func checkOnce(ctx context.Context, gather gatherer, mayStop string) (Report, error) {
	f, err := gather(ctx)
	if err != nil {
		return Report{}, err
	}
	if mayStop == "" || ctx.Err() != nil {
		return reportOf(f), ctx.Err()
	}
	return reportForStop(f, mayStop)
}

func reportForStop(f *facts.Facts, node string) (Report, error) {
	names := f.Cluster.Names(func(facts.ClusterNode) bool { return true })
	switch {
	case !f.Node.IsControlPlane() && !f.IsRemote:
		return Report{},
			ui.Hint(ui.UsageError("--may-stop: a worker is not allowed to read the other nodes' pods"),
				"run the same command on a control-plane node")
	case f.APIErr == nil && !slices.Contains(names, node):
		return Report{}, ui.Hint(ui.UsageError("--may-stop: the cluster has no node %q", node),
			"its nodes are "+facts.ListNames(names))
	}
	result := evaluateMayStop(f, node)
	result.Name = "may-stop"
	r := reportOf(f)
	r.MayStop = node
	r.Checks = append(r.Checks, result)
	r.OK = len(r.Failed()) == 0
	return r, nil
}

// Show implements daemon.Report.
func (r Report) Show(out io.Writer) error {
	switch {
	case r.MayStop != "" && r.OK:
		fmt.Fprintf(out, "The node %s may go down now.\n\n", r.MayStop)
	case r.MayStop != "":
		fmt.Fprintf(out, "The node %s may NOT go down now.\n\n", r.MayStop)
	case r.Role == clusterRole && r.OK:
		fmt.Fprint(out, "No check of the cluster fails.\n\n")
	case r.Role == clusterRole:
		fmt.Fprint(out, "The cluster is NOT protected.\n\n")
	case r.OK:
		fmt.Fprintf(out, "The %s node %s is protected.\n\n", r.Role, r.Node)
	default:
		fmt.Fprintf(out, "The %s node %s or its cluster is NOT protected.\n\n", r.Role, r.Node)
	}
	return watch.Checks(r.Checks).Show(out)
}

// Err implements daemon.Report.
func (r Report) Err() error { return watch.Checks(r.Checks).Err() }

// Healthy implements daemon.Status.
func (r Report) Healthy() bool { return r.OK }

// Gauges implements daemon.Status.
func (r Report) Gauges(gauge daemon.Gauge) { watch.Checks(r.Checks).Gauges(gauge) }

// WithReload implements daemon.Status.
func (r Report) WithReload(reload daemon.Reload) Report {
	r.Reload = reload
	return r
}
