package nodeloss

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"twok/internal/kube"
)

// sideBySide is how many writes are under way at a time, because a node may have a hundred pods.
const sideBySide = 8

// execute returns the error of each act. The slices come last, because their controller would undo
// a change that the pods do not show yet.
func (g *guard) execute(ctx context.Context, acts []act) []error {
	errs := make([]error, len(acts))
	for _, ofSlices := range []bool{false, true} {
		queue := make(chan int, len(acts))
		for i, a := range acts {
			switch {
			case (a.kind == withdraw || a.kind == republish) != ofSlices:
			case a.kind == startFence:
				g.fences.start(ctx, a.node.Name, a.sign)
			default:
				queue <- i
			}
		}
		close(queue)
		var writers sync.WaitGroup
		for n := range min(len(queue), sideBySide) {
			api := g.api.Client
			if n > 0 {
				api = &kube.Client{Kubeconfig: api.Kubeconfig, Server: api.Server,
					ServerName: api.ServerName, Direct: api.Direct}
			}
			writers.Go(func() {
				for i := range queue {
					errs[i] = write(ctx, api, acts[i])
				}
				if n > 0 {
					api.Close()
				}
			})
		}
		writers.Wait()
	}
	return errs
}

func write(ctx context.Context, api *kube.Client, a act) error {
	node, pod := nodePath(a.node.Name), kube.PodPath(a.object)
	const lost = "twok does not reach the node, and the node has stopped writing"
	switch a.kind {
	case markNode:
		return setReady(ctx, api, node, a, kube.Unknown, markReason, lost)
	case restoreNode:
		return setReady(ctx, api, node, a, kube.True, "KubeletReady", "the node answers again")
	case markPod:
		return setReady(ctx, api, pod, a, kube.False, markReason, lost)
	case restorePod:
		return setReady(ctx, api, pod, a, kube.True, "", "")
	case stopScheduling, addTaint, removeTaint:
		return api.Edit(ctx, node, a.object, kube.Set("/spec/taints", dated(a.taints)))
	case withdraw, republish:
		var edits []kube.Edit
		isReady := a.kind == republish
		for _, i := range a.indexes {
			path := fmt.Sprintf("/endpoints/%d/conditions/", i)
			edits = append(edits, kube.Set(path+"ready", isReady), kube.Set(path+"serving", isReady))
		}
		return api.Edit(ctx, "/apis/discovery.k8s.io/v1/namespaces/"+a.object.Namespace+
			"/endpointslices/"+a.object.Name, a.object, edits...)
	case freeLease:
		return api.Edit(ctx, kube.SystemLeasesPath+"/"+a.object.Name, a.object,
			kube.Set("/spec/holderIdentity", ""))
	case evictPod, deletePod, forcePod:
		o := kube.OnlyThis(a.object)
		o.GraceSeconds = &a.graceSeconds
		return api.Delete(ctx, pod, o)
	}
	p := kube.PatchOf(a.object)
	p.Annotate(a.annotation, a.text)
	return api.Patch(ctx, node, p)
}

func setReady(ctx context.Context, api *kube.Client, path string, a act,
	status, reason, message string) error {
	at := fmt.Sprintf("/status/conditions/%d/", a.indexes[0])
	return api.Edit(ctx, path+"/status", a.object, kube.Set(at+"status", status),
		kube.Set(at+"reason", reason), kube.Set(at+"message", message),
		kube.Set(at+"lastTransitionTime", timestamp()))
}

// dated gives twok's own taint the time of its addition.
func dated(taints []kube.Taint) []kube.Taint {
	if i := slices.Index(taints, ownTaint); i >= 0 {
		taints[i].Added = timestamp()
	}
	return taints
}

func timestamp() string { return time.Now().UTC().Format(time.RFC3339) }
