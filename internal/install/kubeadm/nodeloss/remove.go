package nodeloss

import (
	"context"
	"net/http"

	"twok/internal/kube"
)

// HasNotes says whether a Node has something that [Remove] takes away.
func HasNotes(n kube.Node) bool {
	has := func(key string) bool { return n.Meta.Annotations[key] != "" }
	return has(heartbeatAnnotation) || has(suspicionsAnnotation) || has(lossAnnotation)
}

// Remove takes a node's notes away after its watcher has ended. A control-plane node also takes its
// suspicions back. The last one removes what no watcher would: the other nodes' losses and taints,
// and the Events. After a conflict it has to be called again.
func Remove(ctx context.Context, api *kube.Client, self string, isControlPlane bool) error {
	var nodes []kube.Node
	own, err := kube.Get[kube.Node](ctx, api, nodePath(self))
	if err == nil {
		err = annotate(ctx, api, *own,
			map[string]string{heartbeatAnnotation: "", suspicionsAnnotation: "", lossAnnotation: ""})
	}
	if err == nil && isControlPlane {
		nodes, err = kube.List[kube.Node](ctx, api, kube.NodesPath)
	}
	if err != nil || !isControlPlane {
		return err
	}
	isLast := true
	for _, n := range nodes {
		isLast = isLast && !(n.IsControlPlane() && n.IsReady() && StateOf(n).Watched)
	}
	for _, n := range nodes {
		if err := removeFrom(ctx, api, n, self, isLast); err != nil {
			return err
		}
	}
	if isLast {
		_, err = api.Request(ctx, http.MethodDelete, eventsPath+"?fieldSelector=source="+eventSource, nil)
	}
	return err
}

func removeFrom(ctx context.Context, api *kube.Client, n kube.Node, self string,
	isLast bool) error {
	if isLast && hasOwnTaint(n) {
		err := api.Edit(ctx, nodePath(n.Meta.Name), n.Meta, kube.Set("/spec/taints", withoutOwnTaint(n)))
		if err != nil {
			return err
		}
		n.Meta.ResourceVersion = "" // which that has changed; no watcher is left to come between
	}
	if isLast {
		return annotate(ctx, api, n, map[string]string{suspicionsAnnotation: "", lossAnnotation: ""})
	}
	entries, _ := noteOf[suspicions](n, suspicionsAnnotation)
	if _, has := entries[self]; !has {
		return nil
	}
	delete(entries, self)
	return annotate(ctx, api, n, map[string]string{suspicionsAnnotation: textOf(entries)})
}

// annotate writes only if something changes.
func annotate(ctx context.Context, api *kube.Client, n kube.Node, texts map[string]string) error {
	p := kube.PatchOf(n.Meta)
	for key, text := range texts {
		if n.Meta.Annotations[key] != text {
			p.Annotate(key, text)
		}
	}
	if p.Meta.Annotations == nil {
		return nil
	}
	return api.Patch(ctx, nodePath(n.Meta.Name), p)
}
