package endpoints

import (
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// With bpfNetworkBootstrap, Calico's operator writes the addresses of all slices of the Service
// into calico-node's pod template, in the random order of its cache. With more than one slice, each
// of its rounds may change that template, and so restart the network of every node.

const calicoDaemonSets = "/apis/apps/v1/namespaces/calico-system/daemonsets"

func holdsTheSlices(d *appsv1.DaemonSet) bool {
	return slices.ContainsFunc(d.Spec.Template.Spec.InitContainers, func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Env,
			func(v corev1.EnvVar) bool { return v.Name == "KUBERNETES_APISERVER_ENDPOINTS" })
	})
}

// calicoProblems has none for a publisher whose role is older than the rule for that DaemonSet.
func (c *client) calicoProblems(ctx context.Context) ([]Problem, error) {
	node, err := get[appsv1.DaemonSet](ctx, c, "DaemonSet", calicoDaemonSets, "calico-node")
	if isForbidden(err) || err == nil && (node == nil || !holdsTheSlices(node)) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return []Problem{problem(Calico,
		"do not use the publisher, or disable bpfNetworkBootstrap: docs/endpoints.md#calico",
		"Calico runs with bpfNetworkBootstrap: with a slice for each apiserver, "+
			"its operator would repeatedly restart calico-node on all nodes")}, nil
}
