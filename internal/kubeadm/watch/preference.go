package watch

import (
	"context"
	"fmt"
	"net/url"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"

	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
)

// keepPreference tells the agents whether this node's site has the pods of --prefer-pods. While
// no site is preferred it leaves etcd alone, and an earlier key expires.
func (w *Watcher) keepPreference(ctx context.Context, a facts.API, f *facts.Facts) error {
	selector := w.cfg.Load().PreferPods
	isOff := selector == "" || selector == facts.PreferNoPods
	if isOff || f.Node.Etcd == nil || f.Voters != 2 || f.MemberIsOut {
		return nil
	}
	pods, err := kube.List[*corev1.Pod](ctx, a.Client,
		kube.ActivePodsPath+"&labelSelector="+url.QueryEscape(selector))
	if err != nil {
		return fmt.Errorf("--prefer-pods: %w", err)
	}
	site := facts.PreferredSite(facts.Serving(pods), f.Cluster.Objects)
	if site != w.preferredSite {
		w.log.Info("the preferred site has changed", zap.String("site", site))
		w.preferredSite = site
	} else if site == "" {
		return nil
	}
	return clusterEtcd.SetPreferred(ctx, site == f.Node.Name)
}
