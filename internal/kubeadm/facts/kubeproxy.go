package facts

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/kube"
)

// kube-proxy, and its ConfigMap.
const (
	KubeProxyName = "kube-proxy"
	KubeProxyPath = systemPath + "/configmaps/kube-proxy"
	KubeconfigKey = "kubeconfig.conf"
	// FormerAnnotation holds the server that the ConfigMap named before twok changed it.
	FormerAnnotation = "twok/former-server"
)

// KubeProxyConfig is the ConfigMap kube-proxy.
type KubeProxyConfig struct {
	corev1.ConfigMap
	Server Server
	Former *Server // nil: twok has not changed it, or kubeadm has written it anew
	// Damaged says that FormerAnnotation does not hold former, because another program has changed it.
	Damaged bool
}

func readKubeProxyConfig(ctx context.Context, a API, n Node) (*KubeProxyConfig, error) {
	found, err := kube.GetOptional[corev1.ConfigMap](ctx, a.Client, KubeProxyPath)
	if err != nil || found == nil || found.Data[KubeconfigKey] == "" {
		return nil, err
	}
	config := &KubeProxyConfig{ConfigMap: *found}
	config.Server, err = serverOf([]byte(found.Data[KubeconfigKey]))
	if err != nil {
		return nil, fmt.Errorf("the ConfigMap kube-system/kube-proxy: %w", err)
	}
	config.Former, config.Damaged =
		formerOf(found.Annotations[FormerAnnotation], config.Server, n.formerServer)
	return config, nil
}

// formerOf reads FormerAnnotation, whatever has become of it. Kubespray, for example, rewrites each
// line of the ConfigMap that has "server:", and so this annotation together with the kubeconfig.
func formerOf(annotation string, now Server, standIn *Server) (former *Server, damaged bool) {
	var noted Server
	switch err := json.Unmarshal([]byte(annotation), &noted); {
	case err == nil && strings.HasPrefix(noted.URL, "https://") && !noted.IsProxy():
		return &noted, false
	case now.IsProxy():
		return standIn, standIn != nil || annotation != ""
	case annotation != "":
		return &now, true
	}
	return nil, false
}

// KubeProxyPods lists those of one node.
func KubeProxyPods(ctx context.Context, a API, node string) ([]*corev1.Pod, error) {
	return kube.List[*corev1.Pod](ctx, a.Client,
		systemPath+"/pods?labelSelector=k8s-app=kube-proxy&fieldSelector=spec.nodeName="+node)
}
