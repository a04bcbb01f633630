package check

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon"
	"twok/internal/daemon/check"
	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/ui"
)

// This file has the checks of the parts of Kubernetes that have to survive the loss of a node.

// The pages of the manual that remedies name.
const (
	LossPage    = "docs/applications.md"
	FencingPage = "docs/tasks/fencing.md"
	statePage   = "docs/state.md"
)

const notSurveyed = "the pods were not read"

func withoutSurvey(f *facts.Facts) check.Result {
	if f.SurveyErr != nil {
		return unknown(ui.OneLine(f.SurveyErr.Error()), "check again")
	}
	return unknown(notSurveyed, "")
}

func evaluateDNS(f *facts.Facts) check.Result {
	c := f.Cluster
	ready := facts.Serving(c.DNS)
	w := facts.WhereaboutsOf(ready, c.Objects)
	const look = "kubectl -n kube-system describe pods -l k8s-app=kube-dns"
	remedy := "wait for the watcher; if this persists, CoreDNS cannot be scheduled on another node"
	if !f.State.Applications {
		remedy = facts.InstallCommand
	} else if f.Loss.Mode != daemon.Enforce {
		remedy = "kubectl -n kube-system rollout restart deployment coredns"
	} else if f.IsRemote && len(ready) > 0 {
		remedy = "let another node run CoreDNS, and kubectl -n kube-system delete pod " + ready[0].Name
	}
	switch {
	case len(c.DNS) == 0:
		return passed("the cluster has no pods with the label k8s-app=kube-dns")
	case len(ready) == 0:
		return failed("no replica of CoreDNS is ready", look)
	case len(c.Objects) == 1:
		return warned("the cluster has one node", "join a second one")
	case len(c.DNS) == 1:
		return failed("CoreDNS has one replica, on "+w.Node,
			"kubectl -n kube-system scale deployment coredns --replicas 2")
	case w.Node != "":
		return failed("all ready CoreDNS replicas are on "+w.Node+
			", whose loss would take down the cluster's DNS", remedy)
	case w.Zone != "":
		return warned("all ready CoreDNS replicas are in the zone "+w.Zone, remedy)
	}
	return passed("CoreDNS is on more than one node")
}

// evaluateSites follows the node controller. It stops evicting in a zone where at least three nodes
// and 55 % are not ready, unless all of them are. So a site that is a zone of its own is safe.
func evaluateSites(f *facts.Facts) check.Result {
	nodes := f.Cluster.Objects
	for _, n := range nodes {
		zone := n.Labels[kube.ZoneLabel]
		names := f.Cluster.Names(func(o facts.ClusterNode) bool { return o.Zone == zone })
		controlPlane := f.Cluster.Names(
			func(o facts.ClusterNode) bool { return o.Zone == zone && o.ControlPlane })
		enough := max(3, (55*len(names)+99)/100)
		// Three control-plane nodes with one label may well be at one site.
		spansSites := len(controlPlane) > 1 && (zone == "" || len(f.Cluster.ControlPlane()) == 2)
		if spansSites && enough < len(names) {
			return warned(fmt.Sprintf("Kubernetes treats %d nodes as one zone, "+
				"and stops evicting when a site with %d of them is lost", len(names), enough),
				"set the label "+kube.ZoneLabel+" on each node to the name of its site")
		}
	}
	return passed("Kubernetes keeps evicting when a site is lost")
}

// oldKubeVIP is an image whose renew deadline is 3 s unless it is set.
var oldKubeVIP = regexp.MustCompile(`:v?(0\.|1\.[01]\.)`)

// kubeVIPDeadline returns the shortest renew deadline of a kube-vip in seconds, or zero.
func kubeVIPDeadline(pods []*corev1.Pod) (shortest int) {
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

func evaluateKubeVIP(f *facts.Facts) check.Result {
	if f.Survey == nil {
		return withoutSurvey(f)
	}
	switch seconds := kubeVIPDeadline(f.Survey.Pods); {
	case seconds == 0:
		return passed("the cluster has none")
	case seconds < 10 && (f.PresentGuard() == facts.AgentGuard || f.IsRemote && f.Voters <= 2):
		return warned(fmt.Sprintf("its renew deadline is %d s, so it exits at each takeover", seconds),
			"set vip_leaseduration=15, vip_renewdeadline=10 and vip_retryperiod=2 in its manifest")
	}
	return passed("its renew deadline outlasts an outage of etcd")
}
