package kubeadm

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"twok/internal/daemon/check"
	"twok/internal/install/kubeadm/nodeloss"
	"twok/internal/install/kubeadm/placement"
	"twok/internal/kube"
	"twok/internal/ui"
)

// This file has the checks that say what would not survive the loss of a node.

const (
	lossPage    = "docs/applications.md"
	fencingPage = "docs/tasks/fencing.md"
)

// survey is all that runs in the cluster. That is too much for each round of a watcher.
type survey struct {
	pods      []kube.Pod
	workloads placement.Workloads
}

func readSurvey(ctx context.Context, a api) (*survey, error) {
	pods, workloads, err := nodeloss.ReadWorkloads(ctx, a.Client)
	if err != nil {
		return nil, err
	}
	return &survey{pods, workloads}, nil
}

const notSurveyed = "the pods were not read"

func (f *facts) withoutSurvey() check.Result {
	if f.surveyErr != nil {
		return unknown(ui.OneLine(f.surveyErr.Error()), "check again")
	}
	return unknown(notSurveyed, "")
}

// replicas returns the pods of each Deployment, ReplicaSet and StatefulSet, by its kind and name.
func (s *survey) replicas() map[string][]kube.Pod {
	byOwner := map[string][]kube.Pod{}
	for _, p := range s.pods {
		owner := p.Meta.Controller()
		if p.Meta.IsEnding() || p.Spec.NodeName == "" ||
			owner.Kind != "ReplicaSet" && owner.Kind != "StatefulSet" {
			continue
		}
		owner = cmp.Or(s.workloads[owner.UID].Meta.Controller(), owner)
		name := fmt.Sprintf("%s %s/%s", owner.Kind, p.Meta.Namespace, owner.Name)
		byOwner[name] = append(byOwner[name], p)
	}
	return byOwner
}

func evaluateDNS(f *facts) check.Result {
	c := f.cluster
	ready := serving(c.dns)
	w := whereaboutsOf(ready, c.objects)
	const look = "kubectl -n kube-system describe pods -l k8s-app=kube-dns"
	remedy := "wait for the watcher; if it stays so, no other node takes CoreDNS"
	if !f.state.Applications {
		remedy = installCommand
	}
	switch {
	case len(c.dns) == 0:
		return passed("the cluster has no pods with the label k8s-app=kube-dns")
	case len(ready) == 0:
		return failed("no replica of CoreDNS is ready", look)
	case len(c.objects) == 1:
		return warned("the cluster has one node", "join a second one")
	case len(c.dns) == 1:
		return failed("CoreDNS has one replica, on "+w.node,
			"kubectl -n kube-system scale deployment coredns --replicas 2")
	case w.node != "":
		return failed("all of CoreDNS is on "+w.node+", whose loss would end the cluster's DNS", remedy)
	case w.zone != "":
		return warned("all of CoreDNS is in the zone "+w.zone, remedy)
	}
	return passed("CoreDNS is on more than one node")
}

func evaluateWorkloads(f *facts) check.Result {
	if f.survey == nil {
		return f.withoutSurvey()
	}
	scheduler := placement.Of(f.cluster.objects, f.survey.pods)
	var together, stuck, single []string
	replicas := f.survey.replicas()
	for _, name := range slices.Sorted(maps.Keys(replicas)) {
		pods := replicas[name]
		pod := pods[0]
		node := whereaboutsOf(pods, f.cluster.objects).node
		if node == "" || pod.Meta.Labels["k8s-app"] == "kube-dns" {
			continue
		}
		why := f.survey.workloads.WhyOnlyOnce(pod)
		if f.fenceCommand != "" && nodeloss.Leaves(pod) {
			why = ""
		}
		if why == "" && scheduler.Elsewhere(pod, nil) == "" {
			why = "no other node takes it"
		}
		switch {
		case len(pods) > 1:
			together = append(together, name+" on "+node)
		case why != "":
			stuck = append(stuck, fmt.Sprintf("%s on %s (%s)", name, node, why))
		default:
			single = append(single, name+" on "+node)
		}
	}
	var says []string
	say := func(what string, names []string) {
		if len(names) > 0 {
			says = append(says, what+": "+ui.Printable(listNames(names)))
		}
	}
	say("all replicas are on one node", together)
	say("the only replica would not move soon", stuck)
	say("the only replica would be down until it has moved", single)
	remedy := "spread their replicas: "
	if len(stuck) > 0 && f.fenceCommand == "" {
		remedy = "give them a replica on another node, or set up fencing: "
	}
	if len(together)+len(stuck) > 0 {
		return warned(strings.Join(says, "; "), remedy+lossPage+"#prepare-a-workload")
	}
	return passed("%s", cmp.Or(strings.Join(says, "; "), "each has replicas on more than one node"))
}

func evaluateFencing(f *facts) check.Result {
	const remedy = installCommand + " --fence-command PROGRAM, on "
	if f.fenceErr != nil {
		return failed(f.fenceErr.Error(), remedy+"this node")
	}
	if f.survey == nil {
		return f.withoutSurvey()
	}
	var lacking, sets []string
	for _, n := range f.cluster.objects {
		fences := nodeloss.StateOf(n).Fences
		if n.Meta.Name == f.node.name {
			fences = f.fenceCommand != ""
		}
		if n.IsControlPlane() && !fences {
			lacking = append(lacking, n.Meta.Name)
		}
	}
	for name := range f.survey.replicas() {
		if name, is := strings.CutPrefix(name, "StatefulSet "); is {
			sets = append(sets, name)
		}
	}
	slices.Sort(sets)
	switch {
	case len(lacking) == 0:
		return passed("each control-plane node has a fence command")
	case len(sets) == 0:
		return passed("no StatefulSet needs a fence command")
	}
	return warned("without a fence command, the pods of these StatefulSets wait until their node is "+
		"back: "+ui.Printable(listNames(sets)), remedy+listNames(lacking))
}

func isLost(n kube.Node) bool { return nodeloss.StateOf(n).Lost }

func evaluateLostNodes(f *facts) check.Result {
	var lost, fenced, unwatched []string
	for _, n := range f.cluster.objects {
		name, state := n.Meta.Name, nodeloss.StateOf(n)
		_, tainted := n.Taint(kube.OutOfService, kube.NoExecute)
		taint := "kubectl taint node " + name + " " + kube.OutOfService
		unproved := state.Fence == nodeloss.Failed || state.Fence == nodeloss.Void
		switch {
		case tainted && n.IsReady() && state.OwnTaint:
			return failed(name+" is back, and still has the taint "+kube.OutOfService,
				"wait: the watcher removes it when the node's old pods and volumes are gone")
		case tainted && n.IsReady():
			return failed(name+" is ready, and has the taint "+kube.OutOfService, taint+"-")
		case state.Lost && !tainted && unproved:
			return failed(fmt.Sprintf("%s is lost, and the fence command on %s has not proved that it is "+
				"off", name, state.FencedBy), "switch it off, and then run "+taint+"=twok:NoExecute")
		case state.Lost && state.Fence == nodeloss.Off:
			fenced = append(fenced, name)
		case state.Lost:
			lost = append(lost, name)
		case !state.Watched && summaryOf(n).hasProxy && n.IsReady() && name != f.node.name:
			unwatched = append(unwatched, name)
		}
	}
	switch {
	case !f.watcher.isPresent():
		return unknown("this node has no watcher", "")
	case !f.state.Applications:
		return warned("this node was installed by an earlier release, which leaves the pods of a lost "+
			"node to Kubernetes for six minutes", installCommand)
	case len(lost) > 0:
		return warned("lost: "+listNames(lost),
			"bring them back; for a node that is off and not fenced, see "+fencingPage+"#what-can-go-wrong")
	case len(fenced) > 0:
		return warned("lost, and fenced: "+listNames(fenced), "switch them on")
	case len(unwatched) > 0:
		return warned("the watcher is stopped, or was installed by an earlier release, on "+
			listNames(unwatched), installCommand+" there")
	}
	return passed("no node is lost")
}

// evaluateSites follows the node controller. It stops evicting in a zone where at least three nodes
// and 55 % are not ready, unless all of them are. So a site that is a zone of its own is safe.
func evaluateSites(f *facts) check.Result {
	nodes := f.cluster.objects
	for _, n := range nodes {
		zone := n.Meta.Labels[kube.ZoneLabel]
		names := f.cluster.names(func(o clusterNode) bool { return o.zone == zone })
		controlPlane := f.cluster.names(
			func(o clusterNode) bool { return o.zone == zone && o.controlPlane })
		enough := max(3, (55*len(names)+99)/100)
		// Three control-plane nodes with one label may well be at one site.
		spansSites := len(controlPlane) > 1 && (zone == "" || len(f.cluster.controlPlane()) == 2)
		if spansSites && enough < len(names) {
			return warned(fmt.Sprintf("Kubernetes takes %d nodes for one zone, and stops evicting when a "+
				"site with %d of them is lost", len(names), enough),
				"give each node the label "+kube.ZoneLabel+" with the name of its site")
		}
	}
	return passed("Kubernetes keeps evicting when a site is lost")
}

// oldKubeVIP is an image whose renew deadline is 3 s unless it is set.
var oldKubeVIP = regexp.MustCompile(`:v?(0\.|1\.[01]\.)`)

// kubeVIPDeadline returns the shortest renew deadline of a kube-vip in seconds, or zero.
func kubeVIPDeadline(pods []kube.Pod) (shortest int) {
	for _, p := range pods {
		for _, c := range p.Spec.Containers {
			name, _, _ := strings.Cut(path.Base(c.Image), ":")
			if name != "kube-vip" && name != "kube-vip-iptables" {
				continue
			}
			seconds := 10
			if oldKubeVIP.MatchString(c.Image) {
				seconds = 3
			}
			for _, v := range c.Env {
				if n, err := strconv.Atoi(v.Value); v.Name == "vip_renewdeadline" && err == nil {
					seconds = n
				}
			}
			shortest = min(cmp.Or(shortest, seconds), seconds)
		}
	}
	return shortest
}

func evaluateKubeVIP(f *facts) check.Result {
	if f.survey == nil {
		return f.withoutSurvey()
	}
	switch seconds := kubeVIPDeadline(f.survey.pods); {
	case seconds == 0:
		return passed("the cluster has none")
	case seconds < 10 && f.presentGuard() == agentGuard:
		return warned(fmt.Sprintf("its renew deadline is %d s, so it exits at each takeover", seconds),
			"set vip_leaseduration=15, vip_renewdeadline=10 and vip_retryperiod=2 in its manifest")
	}
	return passed("its renew deadline outlasts an outage of etcd")
}
