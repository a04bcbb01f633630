package nodeloss

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/clock"
	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

// HasNotes says whether a Node has something that [Remove] takes away.
func HasNotes(n *corev1.Node) bool {
	has := func(key string) bool { return n.Annotations[key] != "" }
	return has(heartbeatAnnotation) || has(suspicionsAnnotation) || has(lossAnnotation) ||
		has(challengeAnnotation)
}

// Remove takes a node's notes away after its watcher has ended. A control-plane node also takes its
// suspicions back. The last one takes back what no watcher would: stand-ins, the other nodes'
// losses and taints, the Events and the role. After a conflict it has to be called again.
func Remove(ctx context.Context, admin *kube.Client, self string, isControlPlane bool) error {
	own, err := kube.Get[corev1.Node](ctx, admin, kube.NodePath(self))
	if err != nil {
		return err
	}
	err = annotate(ctx, admin, own,
		map[string]string{heartbeatAnnotation: "", suspicionsAnnotation: "", lossAnnotation: "",
			challengeAnnotation: ""})
	if err != nil || !isControlPlane {
		return err
	}
	nodes, err := kube.List[*corev1.Node](ctx, admin, kube.NodesPath)
	if err != nil {
		return err
	}
	goesOn := func(n *corev1.Node) bool {
		return kube.IsControlPlane(n) && kube.IsNodeReady(n) && StateOf(n).Watched && !StateOf(n).Lost
	}
	if !slices.ContainsFunc(nodes, goesOn) {
		if err := takeBack(ctx, admin, own, nodes); err != nil {
			return err
		}
		return removeAllNotes(ctx, admin, nodes)
	}
	for _, n := range nodes {
		entries, _ := noteOf[suspicions](n, suspicionsAnnotation)
		if _, has := entries[self]; !has {
			continue
		}
		delete(entries, self)
		err := annotate(ctx, admin, n, map[string]string{suspicionsAnnotation: textOf(entries)})
		if err != nil {
			return err
		}
	}
	return nil
}

// ErrStillWatched says that a watcher has written its heartbeat again.
var ErrStillWatched = errors.New("a watcher is still running")

// RemoveEverywhere takes back all that the watchers have written, after they have ended. It leaves
// their role and the PriorityClass to whoever has installed them, and returns the nodes' names.
func RemoveEverywhere(ctx context.Context, api *kube.Client) (names []string, err error) {
	nodes, err := readUnwatched(ctx, api)
	if err != nil {
		return nil, err
	}
	if err := undoActs(ctx, api, &corev1.Node{}, nodes); err != nil {
		return nil, err
	}
	if err := removeAllNotes(ctx, api, nodes); err != nil {
		return nil, err
	}
	for _, n := range nodes {
		names = append(names, n.Name)
		err = cmp.Or(err, removeHeartbeat(ctx, api, n))
	}
	return names, err
}

func removeHeartbeat(ctx context.Context, api *kube.Client, n *corev1.Node) error {
	n.ResourceVersion = ""
	return annotate(ctx, api, n, map[string]string{heartbeatAnnotation: ""})
}

// readUnwatched asks each watcher to answer, because one that has lost its role cannot say that it
// has stopped. It sets a field in the heartbeat, which a running watcher removes. The rest
// stays, so that a node whose watcher is down can still be found lost after a refusal.
func readUnwatched(ctx context.Context, api *kube.Client) ([]*corev1.Node, error) {
	nodes, err := kube.List[*corev1.Node](ctx, api, kube.NodesPath)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if h, has := noteOf[heartbeat](n, heartbeatAnnotation); has {
			h.Asked = true
			err = cmp.Or(err, annotate(ctx, api, n, map[string]string{heartbeatAnnotation: textOf(h)}))
		}
	}
	if err != nil || !clock.Sleep(ctx, heartbeatInterval+promptTimeout) {
		return nil, cmp.Or(err, ctx.Err())
	}
	nodes, err = kube.List[*corev1.Node](ctx, api, kube.NodesPath)
	for _, n := range nodes {
		if h, has := noteOf[heartbeat](n, heartbeatAnnotation); has && !h.Asked && !h.Stopped {
			return nil, fmt.Errorf("%w on %s", ErrStillWatched, n.Name)
		}
	}
	return nodes, err
}

// undoActs leaves the marks of pods to their kubelets.
func undoActs(ctx context.Context, admin *kube.Client, own *corev1.Node,
	nodes []*corev1.Node) error {
	standIns, err := readLeftOver(ctx, admin)
	if err != nil {
		return err
	}
	for _, p := range standIns {
		if err := write(ctx, admin, act{kind: removeStandIn, node: own, object: p}); err != nil {
			return err
		}
	}
	for _, n := range nodes {
		if !hasOwnTaint(n) {
			continue
		}
		err := write(ctx, admin, act{kind: removeTaint, node: n, object: n, taints: withoutOwnTaints(n)})
		if err != nil {
			return err
		}
	}
	return nil
}

func takeBack(ctx context.Context, admin *kube.Client, own *corev1.Node,
	nodes []*corev1.Node) error {
	if err := undoActs(ctx, admin, own, nodes); err != nil {
		return err
	}
	err := admin.Delete(ctx, classesPath+"/"+placement.StandInClass, kube.DeleteOptions{})
	if err != nil {
		return err
	}
	return revoke(ctx, admin)
}

func removeAllNotes(ctx context.Context, admin *kube.Client, nodes []*corev1.Node) error {
	for _, n := range nodes {
		n.ResourceVersion = "" // which a taint has changed; no watcher is left to come between
		err := annotate(ctx, admin, n,
			map[string]string{suspicionsAnnotation: "", lossAnnotation: "", FalseProofAnnotation: "",
				challengeAnnotation: ""})
		if err != nil {
			return err
		}
	}
	_, err := admin.Request(ctx, http.MethodDelete,
		eventsPath+"?fieldSelector=source="+eventSource, nil)
	return err
}

// annotate writes only if something changes.
func annotate(ctx context.Context, api *kube.Client, n *corev1.Node,
	texts map[string]string) error {
	maps.DeleteFunc(texts, func(key, text string) bool { return n.Annotations[key] == text })
	if len(texts) == 0 {
		return nil
	}
	return write(ctx, api, act{kind: noteProgress, node: n, object: n, annotations: texts})
}
