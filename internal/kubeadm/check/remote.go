package check

import (
	"context"
	"io"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon/check"
	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss"
	"twok/internal/ui"
	"twok/internal/watch"
)

// This file is `twok check`, for a cluster whose nodes run `twok watch`.

// RemoteOptions are those of RunRemote.
type RemoteOptions struct {
	Options
	Kubeconfig string
	Port       int // of the watchers' health listeners
}

// RunRemote needs nothing of a node. It changes nothing.
func RunRemote(ctx context.Context, o RemoteOptions, log io.Writer) (Report, error) {
	a := facts.API{Client: &kube.Client{Kubeconfig: o.Kubeconfig}}
	if err := a.Open(); err != nil {
		return Report{}, ui.Hint(ui.WithCode(err, ui.ExitUsage), "set --kubeconfig")
	}
	defer a.Close()
	gather := func(ctx context.Context) (*facts.Facts, error) {
		return facts.GatherRemote(ctx, a, o.Port)
	}
	return repeat(ctx, o.Options, gather, log)
}

// evaluateRemote has the watchers' own checks in place of those of a kubeadm node.
func evaluateRemote(f *facts.Facts, add func(string, check.Result)) {
	if f.APIErr != nil {
		add("api", failed(ui.OneLine(f.APIErr.Error()),
			"use an administrator's kubeconfig, with the address of a node that is up"))
		return
	}
	add("watcher", evaluateWatchers(f))
	for _, name := range []string{"api", "proxy", "apiserver", "etcd"} {
		add(name, evaluateOnEachNode(f, name))
	}
	add(watch.SteeringCheck, evaluateSteering(f))
	add("endpoints", evaluatePublishers(f))
	for _, c := range clusterChecks {
		if c.name != "preferred-site" { // twok watch has no --prefer-pods
			add(c.name, c.evaluate(f))
		}
	}
}

func evaluateWatchers(f *facts.Facts) check.Result {
	if len(f.Cluster.ControlPlane()) < 2 {
		return failed("fewer than two nodes have the label "+kube.ControlPlaneLabel+
			", so no watcher would act on the loss of the other", "read "+watch.Page+"#before-you-begin")
	}
	var silent, away []string
	cause := ""
	for i, w := range f.Watchers {
		switch {
		case w.Err == nil && !nodeloss.StateOf(f.Cluster.Objects[i]).Watched:
			return failed("the watcher on "+w.Name+" has not written its heartbeat", watcherLog(f))
		case w.Err == nil, f.Cluster.Objects[i].Labels[corev1.LabelOSStable] == "windows":
		case !w.Ready && !w.ControlPlane:
			away = append(away, w.Name)
		default:
			silent = append(silent, w.Name)
			cause = ui.Printable(ui.OneLine(w.Err.Error()))
		}
	}
	switch {
	case len(silent) > 0:
		return failed("no watcher responds on "+facts.ListNames(silent)+": "+cause,
			"check the node and its watcher's pod, and let the apiservers reach that port: "+watch.Page)
	case len(away) > 0:
		return warned("these workers are not ready: "+facts.ListNames(away), "bring them back")
	}
	return passed("it is running on all %d nodes", len(f.Watchers))
}

func evaluateSteering(f *facts.Facts) check.Result {
	for _, w := range f.Watchers {
		hasNetwork := func(p *corev1.Pod) bool {
			return p.Spec.NodeName == w.Name && !p.Spec.HostNetwork && kube.Serves(p)
		}
		isBlind := w.Err == nil && !w.Status.SeesPods
		if isBlind && f.Survey != nil && slices.ContainsFunc(f.Survey.Pods, hasNetwork) {
			return warned("the watcher on "+w.Name+" finds no network namespace of a pod",
				setWatchers(f, "--netns-dirs", nil))
		}
	}
	return evaluateOnEachNode(f, watch.SteeringCheck)
}

// evaluatePublishers finds slices that nobody would withdraw.
func evaluatePublishers(f *facts.Facts) check.Result {
	if f.Survey == nil {
		return withoutSurvey(f)
	}
	serving := facts.Serving(f.Survey.Pods)
	orphaned := f.Cluster.Names(func(n facts.ClusterNode) bool {
		return n.SliceReady && !slices.ContainsFunc(serving, func(p *corev1.Pod) bool {
			return p.Spec.NodeName == n.Name && p.Labels["app.kubernetes.io/name"] == "twok-endpoints"
		})
	})
	if len(orphaned) > 0 {
		return failed("no ready pod of twok endpoints keeps the slice of "+facts.ListNames(orphaned),
			"set the chart's endpoints.enabled, or follow docs/endpoints.md#turn-it-off")
	}
	return passed("no EndpointSlice of an apiserver lacks its publisher")
}

func evaluateOnEachNode(f *facts.Facts, name string) check.Result {
	var results []check.Result
	nodes := map[check.State][]string{}
	for _, w := range f.Watchers {
		for _, r := range w.Status.Checks {
			if r.Name == name {
				results = append(results, r)
				nodes[r.State] = append(nodes[r.State], w.Name)
			}
		}
	}
	if len(results) == 0 {
		return unknown("no watcher reports it", "")
	}
	worst := worstOf(results)
	worst.Detail = "on " + facts.ListNames(nodes[worst.State]) + ": " + ui.Printable(worst.Detail)
	worst.Remedy = ui.Printable(worst.Remedy)
	return worst
}

// worstOf returns the first of the worst.
func worstOf(results []check.Result) check.Result {
	order := []check.State{check.Refused, check.Warning, check.NotChecked, check.OK}
	return slices.MinFunc(results, func(a, b check.Result) int {
		return slices.Index(order, a.State) - slices.Index(order, b.State)
	})
}

// setWatchers is the remedy that gives the watchers of some nodes a flag.
func setWatchers(f *facts.Facts, flag string, nodes []string) string {
	if f.IsRemote {
		return "give the watchers " + flag + ": " + watch.Page + "#settings"
	}
	return facts.InstallCommand + " " + flag + ", on " + facts.ListNames(nodes)
}

// watcherLog is the command that shows it.
func watcherLog(f *facts.Facts) string {
	if f.IsRemote {
		return "kubectl logs of the pods twok-watch"
	}
	return "journalctl -u twok-kubeadm"
}
