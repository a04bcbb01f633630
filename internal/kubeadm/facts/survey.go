package facts

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/kube"
	"twok/internal/nodeloss"
	"twok/internal/nodeloss/placement"
)

// Survey is all that runs in the cluster. That is too much for each round of a watcher.
type Survey struct {
	Pods      []*corev1.Pod
	Slices    []*discoveryv1.EndpointSlice
	Catalog   *placement.Catalog
	Overrides []Override
	// Synchronous has the Clusters of CloudNativePG that replicate so, unless ReplicationErr is set.
	Synchronous    []types.UID
	ReplicationErr error
	// Rejected has, by pod, why its stand-in has not passed a dry run.
	Rejected map[string]error
}

// ReadSurvey reads the catalog after the pods, so that it has their owners.
func ReadSurvey(ctx context.Context, a API) (s *Survey, err error) {
	s = &Survey{}
	s.Pods, err = kube.List[*corev1.Pod](ctx, a.Client, kube.ActivePodsPath)
	if err == nil {
		s.Slices, err = kube.List[*discoveryv1.EndpointSlice](ctx, a.Client, kube.AllSlicesPath)
	}
	if err == nil {
		s.Catalog, err = placement.ReadCatalog(ctx, a.Client)
	}
	if err == nil {
		s.Overrides, err = ReadOverrides(ctx, a, s.Pods)
	}
	if err != nil {
		return nil, err
	}
	s.Synchronous, s.ReplicationErr = readSynchronous(ctx, a, s.Pods)
	return s, nil
}

const (
	// trialTime keeps slow webhooks, or very many Deployments, from holding a check up.
	trialTime = 10 * time.Second
	// trialsAtOnce lets hundreds fit into that time, although each waits for the other site's etcd.
	trialsAtOnce = 8
)

// TryStandIns makes the watcher's dry run for each only replica, with the watcher's own account. So
// it meets whatever would reject the real one: a quota, a policy, or a missing PriorityClass.
func (s *Survey) TryStandIns(ctx context.Context, api API) {
	ctx, cancel := context.WithTimeout(ctx, trialTime)
	defer cancel()
	defer api.Close()
	s.Rejected = map[string]error{}
	if api.Open() != nil {
		return // no watcher runs here, which another check reports
	}
	pods := slices.DeleteFunc(slices.Clone(s.Pods), func(p *corev1.Pod) bool {
		isOnly := kube.Serves(p) && s.Catalog.Workloads[placement.ParentOf(p).UID].Replicas == 1
		return !isOnly || s.Catalog.TreatmentOf(p).Way != placement.Replaced
	})
	errs := make([]error, len(pods))
	var trying sync.WaitGroup
	for first := range trialsAtOnce {
		trying.Go(func() {
			own := api.Fork()
			defer own.Close()
			for i := first; i < len(pods); i += trialsAtOnce {
				errs[i] = s.tryStandIn(ctx, own, pods[i])
			}
		})
	}
	trying.Wait()
	for i, err := range errs {
		if err != nil {
			s.Rejected[kube.NameOf(pods[i])] = err
		}
	}
}

func (s *Survey) tryStandIn(ctx context.Context, api *kube.Client, p *corev1.Pod) error {
	o := placement.Origin{Pod: p.UID, Set: placement.ParentOf(p).UID,
		Avoids: []string{p.Spec.NodeName}}
	_, err := nodeloss.TryStandIn(ctx, api, p, placement.StandInName(p, s.Pods), o)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("the dry runs took longer than %v", trialTime)
	}
	return err
}
