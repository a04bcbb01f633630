package check

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon/check"
	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss"
	"twok/internal/nodeloss/placement"
	"twok/internal/release"
	"twok/internal/ui"
)

// This file has the checks of the node-loss controller.

func evaluateWatcher(f *facts.Facts) check.Result {
	r := evaluateService(f.Watcher, "it is running")
	if r.State == check.OK && f.AccessErr != nil {
		return failed("it cannot act on a lost node: "+ui.OneLine(f.AccessErr.Error()),
			"wait a few seconds for its token; after an upgrade run "+facts.InstallCommand+
				"; otherwise see journalctl -u twok-kubeadm")
	}
	return r
}

// controlPlaneWithout names the control-plane nodes whose watchers lack a property.
func controlPlaneWithout(f *facts.Facts, has func(nodeloss.State) bool) (names []string) {
	for _, n := range f.Cluster.Objects {
		if kube.IsControlPlane(n) && !has(watcherOf(f, n)) {
			names = append(names, n.Name)
		}
	}
	return names
}

func evaluateFencing(f *facts.Facts) check.Result {
	if f.LossErr != nil {
		return failed(f.LossErr.Error(),
			"fix that, or run "+facts.InstallCommand+" with a different value")
	}
	r := evaluateFencedPods(f)
	if len(f.Tamperable) == 0 {
		return r
	}
	const remedy = "make root the owner of those paths, and run chmod go-w on them"
	var says findings
	says.add("a user other than root can run code as root, by changing", f.Tamperable)
	if r.State != check.Warning {
		return warned(says.String(), remedy)
	}
	return warned(append(says, r.Detail).String(), remedy+"; "+r.Remedy)
}

// evaluateFencedPods says what node fencing, or the lack of it, would do to pods and volumes.
func evaluateFencedPods(f *facts.Facts) check.Result {
	if f.Survey == nil {
		return withoutSurvey(f)
	}
	ahead := forecastOf(f)
	lacking := controlPlaneWithout(f, fences)
	var waiting []string
	for _, w := range workloadsOf(f.Survey) {
		if len(lacking) > 0 && slices.ContainsFunc(w.pods, ahead.movesByFence) {
			waiting = append(waiting, w.name)
		}
	}
	var says findings
	says.add("without a fence command, the pods of these workloads wait for Kubernetes to evict "+
		"them, or wait for their node to return", waiting)
	says.add("fencing would leave these pods down until an administrator powers their node on, "+
		"and after five minutes Kubernetes would evict them", ahead.stranded())
	switch drivers := ahead.missingDeclarations(); {
	case len(drivers) > 0:
		says.add("no node is fenced, because it may have the only up-to-date replica "+
			"of a volume of", drivers)
		return warned(says.String(), "read "+statePage+"#what-a-fence-can-do; for a driver that is "+
			"safe, run kubectl label csidriver "+ui.ShellWord(drivers[0])+" "+placement.FenceLabel+"="+
			placement.FenceSafe)
	case len(waiting) > 0:
		return warned(says.String(), setWatchers(f, "--fence-command PROGRAM", lacking))
	case len(says) > 0:
		return warned(says.String(),
			setWatchers(f, "--power-on-command PROGRAM", controlPlaneWithout(f, powersOn)))
	case len(lacking) == 0:
		return passed("each control-plane node has a fence command")
	}
	return passed("a fence command would not allow any more pods to move")
}

func isLost(n *corev1.Node) bool { return nodeloss.StateOf(n).Lost }

// evaluateNode passes unless a Node needs a person, or is not yet safe to rely on.
func evaluateNode(f *facts.Facts, n *corev1.Node) check.Result {
	state := nodeloss.StateOf(n)
	tainted := kube.HasTaint(n, corev1.TaintNodeOutOfService)
	taint := "kubectl taint node " + n.Name + " " + corev1.TaintNodeOutOfService
	switch {
	case state.FalseProof:
		return failed("the fence command reported "+n.Name+" as powered off, but the node is back "+
			"without a reboot; its pods may have run twice, and it will not be fenced again",
			"check their data, correct the "+
				"command, and run kubectl annotate node "+n.Name+" "+nodeloss.FalseProofAnnotation+"-")
	case facts.IsUp(n) && state.OwnTaint:
		return failed(n.Name+" is back, but still has a twok taint",
			"wait for the watcher to remove it; otherwise see "+watcherLog(f))
	case facts.IsUp(n) && tainted:
		return failed(n.Name+" is ready, but has the taint "+corev1.TaintNodeOutOfService, taint+"-")
	case !state.Lost && state.MayGoOff:
		return failed(n.Name+" is back, but a fence command that did not succeed may still power it off",
			"wait for --fence-timeout")
	case state.Lost && state.FenceFails && !tainted:
		return failed(fmt.Sprintf("%s is lost, and the fence command on %s has not confirmed that it "+
			"is powered off", n.Name, state.FencedBy), "power it off, then run "+taint+"=twok:NoExecute")
	case state.Lost && state.PowerOnFails:
		return failed("the power-on command fails for "+n.Name,
			"power it on; "+watcherLog(f)+" has the command's output")
	}
	return passed("")
}

func evaluateLostNodes(f *facts.Facts) check.Result {
	var lost, stalled, fenced, unwatched, exempt []string
	for _, n := range f.Cluster.Objects {
		if r := evaluateNode(f, n); r.State != check.OK {
			return r
		}
		switch state := nodeloss.StateOf(n); {
		case state.Lost && state.Fence == nodeloss.Off:
			fenced = append(fenced, n.Name)
		case state.Lost && state.Stalled:
			stalled = append(stalled, n.Name)
		case state.Lost:
			lost = append(lost, n.Name)
		case nodeloss.IsExempt(n):
			exempt = append(exempt, n.Name)
		case !state.Watched && facts.SummaryOf(n).HasProxy && facts.IsUp(n) && n.Name != f.Node.Name:
			unwatched = append(unwatched, n.Name)
		}
	}
	idle := controlPlaneWithout(f, enforces)
	otherRelease := controlPlaneWithout(f,
		func(s nodeloss.State) bool { return !s.Watched || s.Version == release.Version })
	switch {
	case !f.Watcher.IsPresent() && !f.IsRemote:
		return unknown("this node has no watcher", "")
	case !f.State.Applications:
		return warned("this node was installed by an earlier release, which leaves the pods of a lost "+
			"node to Kubernetes for six minutes", facts.InstallCommand)
	case len(stalled) > 0:
		return warned("stalled, although their ports respond: "+facts.ListNames(stalled),
			"check their disks and container runtimes, or power them off")
	case len(lost) > 0:
		return warned("lost: "+facts.ListNames(lost),
			"bring them back; for a node that is off and not fenced, see "+FencingPage+"#what-can-go-wrong")
	case len(fenced) > 0:
		return warned("lost, and fenced: "+facts.ListNames(fenced), "power them on")
	case len(unwatched) > 0:
		return warned("the watcher is stopped, or was not installed again after an upgrade, on "+
			facts.ListNames(unwatched), facts.InstallCommand+" there")
	case len(idle) > 0:
		return warned("the watcher's mode leaves a lost node to Kubernetes, on "+facts.ListNames(idle),
			setWatchers(f, "--mode enforce", idle))
	case len(otherRelease) > 0:
		return warned("the watcher is of another release than this command, and may start pods and "+
			"fence nodes by other rules than these checks show, on "+facts.ListNames(otherRelease),
			"finish the upgrade before you rely on a label: docs/tasks/upgrade-twok.md")
	}
	says := findings{"no node is lost"}
	says.add("exempt by the label "+placement.PolicyLabel, exempt)
	return passed("%s", says)
}
