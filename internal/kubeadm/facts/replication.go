package facts

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"twok/internal/kube"
	"twok/internal/nodeloss/placement"
)

// IsCloudNativePG says whether a pod belongs to a Cluster of that operator.
func IsCloudNativePG(p *corev1.Pod) bool {
	return strings.HasPrefix(placement.ParentOf(p).APIVersion, "postgresql.cnpg.io/")
}

// postgresCluster is what decides how a Cluster of CloudNativePG replicates.
type postgresCluster struct {
	Meta metav1.ObjectMeta `json:"metadata"`
	Spec struct {
		MaxSyncReplicas int `json:"maxSyncReplicas"`
		PostgreSQL      struct {
			Synchronous *struct{}         `json:"synchronous"`
			Parameters  map[string]string `json:"parameters"`
		} `json:"postgresql"`
	} `json:"spec"`
}

func (c postgresCluster) isSynchronous() bool {
	waits := slices.Contains([]string{"", "on", "true", "yes", "1", "remote_write", "remote_apply"},
		strings.ToLower(c.Spec.PostgreSQL.Parameters["synchronous_commit"]))
	return waits && (c.Spec.PostgreSQL.Synchronous != nil || c.Spec.MaxSyncReplicas > 0)
}

// readSynchronous returns the Clusters whose commits wait for a replica.
func readSynchronous(ctx context.Context, a API, pods []*corev1.Pod) (all []types.UID, err error) {
	if !slices.ContainsFunc(pods, IsCloudNativePG) {
		return nil, nil
	}
	err = kube.Each(ctx, a.Client, "/apis/postgresql.cnpg.io/v1/clusters", func(c postgresCluster) {
		if c.isSynchronous() {
			all = append(all, c.Meta.UID)
		}
	})
	return all, err
}
