package nodeloss

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

// write sends an act to the API, on condition that its object is still as it was read (N2).
func write(ctx context.Context, api *kube.Client, a act) error {
	const lost = "twok cannot reach the node, and the node has stopped writing"
	node := kube.NodePath(a.node.Name)
	pod := a.pod()
	w := writer{ctx, api, kube.VersionOf(a.object)}
	switch a.kind {
	case markNode:
		_, i := kube.NodeReady(a.node)
		return w.setReady(node, i, corev1.ConditionUnknown, markReason, "twok has fenced the node")
	case markPod:
		_, i := kube.PodReady(pod)
		return w.setReady(kube.PodPath(pod), i, corev1.ConditionFalse, markReason, lost)
	case restorePod:
		_, i := kube.PodReady(pod)
		return w.setReady(kube.PodPath(pod), i, corev1.ConditionTrue, "", "")
	case stopScheduling, addTaint, removeTaint:
		return w.edit(node, kube.Set("/spec/taints", a.taints))
	case withdraw, republish:
		return w.setEndpoints(a.object, a.indexes, a.kind == republish)
	case freeLease:
		leases := "/apis/coordination.k8s.io/v1/namespaces/" + a.object.GetNamespace() + "/leases/"
		return w.edit(leases+a.object.GetName(), kube.Set("/spec/holderIdentity", ""))
	case addStandIn:
		return w.createStandIn(a)
	case removeStandIn, deletePod: // without a grace period it would be gone at once
		return w.delete(pod, max(1, ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, 0)))
	case forcePod:
		return w.delete(pod, 0)
	}
	return w.annotate(notesPath(a.node.Name), a.annotations)
}

// notesPath is the subresource through which a node's own agents write its annotations. Policies
// for Nodes seldom cover it, and their webhooks may be on the lost node.
func notesPath(node string) string { return kube.NodePath(node) + "/status" }

// writer is one write.
type writer struct {
	ctx  context.Context
	api  *kube.Client
	read metav1.ObjectMeta // the version of its object
}

func (w writer) edit(path string, edits ...kube.Edit) error {
	edits = append(edits, kube.Set("/metadata/resourceVersion", w.read.ResourceVersion))
	return patch(w, path, edits)
}

// patch fails if a mutating webhook has undone the change. The act would be repeated without a
// pause, and would keep all others from its object.
func patch[T []kube.Edit | kube.MergePatch](w writer, path string, body T) error {
	stored, err := kube.Exchange[metav1.PartialObjectMetadata](w.ctx, w.api, http.MethodPatch,
		path, body)
	if err == nil && stored.ResourceVersion == w.read.ResourceVersion {
		return errors.New("PATCH " + path + ": an admission controller reverted the change")
	}
	return err
}

func (w writer) annotate(path string, texts map[string]string) error {
	p := kube.PatchOf(w.read)
	for key, text := range texts {
		p.Annotate(key, text)
	}
	return patch(w, path, p)
}

func (w writer) setReady(path string, index int, status corev1.ConditionStatus,
	reason, message string) error {
	at := fmt.Sprintf("/status/conditions/%d/", index)
	return w.edit(path+"/status", kube.Set(at+"status", string(status)),
		kube.Set(at+"reason", reason), kube.Set(at+"message", message),
		kube.Set(at+"lastTransitionTime", time.Now().UTC().Format(time.RFC3339)))
}

func (w writer) setEndpoints(slice metav1.Object, indexes []int, ready bool) error {
	var edits []kube.Edit
	for _, i := range indexes {
		at := fmt.Sprintf("/endpoints/%d/conditions/", i)
		edits = append(edits, kube.Set(at+"ready", ready), kube.Set(at+"serving", ready))
	}
	return w.edit("/apis/discovery.k8s.io/v1/namespaces/"+slice.GetNamespace()+
		"/endpointslices/"+slice.GetName(), edits...)
}

// createStandIn makes a dry run first, so that no pod starts without its sidecar.
func (w writer) createStandIn(a act) error {
	p, err := TryStandIn(w.ctx, w.api, a.pod(), a.standIn, a.origin)
	if err != nil {
		return err
	}
	return kube.Send(w.ctx, w.api, http.MethodPost, "/api/v1/namespaces/"+p.Namespace+"/pods", p)
}

// TryStandIn returns a stand-in that the API admits in a dry run, with all of the old pod's
// containers.
func TryStandIn(ctx context.Context, api *kube.Client, old *corev1.Pod, name string,
	o placement.Origin) (*corev1.Pod, error) {
	namespace := "/v1/namespaces/" + old.Namespace
	set, err := kube.Get[appsv1.ReplicaSet](ctx, api,
		"/apis/apps"+namespace+"/replicasets/"+placement.ParentOf(old).Name)
	if err != nil {
		return nil, err
	}
	p := placement.NewStandIn(name, set, o)
	placement.PinImages(p, old)
	admitted, err := kube.Exchange[corev1.Pod](ctx, api, http.MethodPost,
		"/api"+namespace+"/pods?dryRun=All", p)
	if err != nil {
		return nil, err
	}
	if name := placement.MissingContainer(admitted, old); name != "" {
		return nil, fmt.Errorf("a stand-in for %s would lack the container %s; "+
			"check the webhook that injects it", kube.NameOf(old), name)
	}
	return p, nil
}

func (w writer) delete(pod *corev1.Pod, graceSeconds int64) error {
	o := kube.OnlyThis(w.read)
	o.Only.ResourceVersion = w.read.ResourceVersion
	o.GraceSeconds = new(int(graceSeconds))
	return kube.Send(w.ctx, w.api, http.MethodDelete, kube.PodPath(pod), o)
}
