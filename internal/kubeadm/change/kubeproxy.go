package change

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
)

// kubeProxyStep is the next change of the ConfigMap kube-proxy.
type kubeProxyStep int

const (
	keepKubeProxy kubeProxyStep = iota
	// useProxy lets it name the proxy. Each node's watcher then restarts its kube-proxy.
	useProxy
	// useFormerServer is for a node that has joined without twok, or is leaving it.
	useFormerServer
	// restartWithoutProxy follows useFormerServer, because such a node's kube-proxy may have loaded
	// the proxy's address, and nothing on that node would restart it.
	restartWithoutProxy
	// mendAnnotation replaces one that is no JSON.
	mendAnnotation
)

// decideKubeProxy is for a control-plane node. Several of them may act on it at the same time,
// because each write depends on the version that was read.
func decideKubeProxy(c facts.Cluster) kubeProxyStep {
	config := c.KubeProxy
	everyNodeHasProxy := len(c.WithoutProxy()) == 0
	switch {
	case config == nil || len(c.Nodes) == 0:
		return keepKubeProxy
	case everyNodeHasProxy && !config.Server.IsProxy():
		return useProxy
	case config.Damaged:
		return mendAnnotation
	case everyNodeHasProxy, config.Former == nil: // the second: it is as a person has left it
		return keepKubeProxy
	case config.Server.IsProxy():
		return useFormerServer
	}
	return restartWithoutProxy
}

// StepKubeProxy carries out what decideKubeProxy says, and returns a sentence about it, or nothing.
func StepKubeProxy(ctx context.Context, a facts.API, c facts.Cluster) (did string, err error) {
	config := c.KubeProxy
	switch decideKubeProxy(c) {
	case useProxy:
		return "every node has the proxy: the ConfigMap kube-proxy now points to it",
			writeKubeProxyConfig(ctx, a, *config, facts.ProxyServer, config.Server)
	case useFormerServer:
		did = fmt.Sprintf("the ConfigMap kube-proxy points to %s again, for %s",
			config.Former.URL, facts.ListNames(c.WithoutProxy()))
		return did, writeKubeProxyConfig(ctx, a, *config, *config.Former, *config.Former)
	case mendAnnotation:
		did = "repaired the annotation " + facts.FormerAnnotation + " of the ConfigMap kube-proxy"
		if config.Former != nil {
			return did, writeKubeProxyConfig(ctx, a, *config, config.Server, *config.Former)
		}
		p := kube.PatchOf(config.ObjectMeta)
		p.Annotate(facts.FormerAnnotation, "")
		return did, a.Patch(ctx, facts.KubeProxyPath, p)
	case restartWithoutProxy:
		for _, node := range c.WithoutProxy() {
			if err := RestartKubeProxy(ctx, a, node); err != nil {
				return "", err
			}
		}
		p := kube.PatchOf(config.ObjectMeta)
		p.Annotate(facts.FormerAnnotation, "")
		return "restarted kube-proxy on " + facts.ListNames(c.WithoutProxy()),
			a.Patch(ctx, facts.KubeProxyPath, p)
	}
	return "", nil
}

func writeKubeProxyConfig(ctx context.Context, a facts.API, c facts.KubeProxyConfig,
	to, former facts.Server) error {
	kubeconfig, err := facts.WithServer([]byte(c.Data[facts.KubeconfigKey]), to)
	if err != nil {
		return err
	}
	annotation, err := json.Marshal(former)
	if err != nil {
		return err
	}
	p := kube.PatchOf(c.ObjectMeta)
	p.Data = map[string]string{facts.KubeconfigKey: string(kubeconfig)}
	p.Annotate(facts.FormerAnnotation, string(annotation))
	return a.Patch(ctx, facts.KubeProxyPath, p)
}

// RestartKubeProxy deletes a node's pod, unless that is being replaced already. The node's rules
// stay in force meanwhile. A kubelet may do this for its own node.
func RestartKubeProxy(ctx context.Context, a facts.API, node string) error {
	pods, err := facts.KubeProxyPods(ctx, a, node)
	if err != nil || slices.ContainsFunc(pods, kube.IsTerminating) {
		return err
	}
	for _, pod := range pods {
		if err := a.Delete(ctx, kube.PodPath(pod), kube.OnlyThis(pod.ObjectMeta)); err != nil {
			return err
		}
	}
	return nil
}

// MoveKubeProxy restarts this node's kube-proxy, and waits until it uses the ConfigMap's server.
func MoveKubeProxy(ctx context.Context, a facts.API, node string, to facts.Server,
	timeout time.Duration, log io.Writer) error {
	ps, err := facts.ReadProcesses()
	if err != nil {
		return err
	}
	old := ps.Find(facts.KubeProxyName)
	if old.PID == 0 || ps.ExpectRoute(old, 0, to) == nil {
		return nil
	}
	if err := RestartKubeProxy(ctx, a, node); err != nil {
		return err
	}
	return Await(ctx, timeout, log, "kube-proxy to connect to "+to.URL, func() error {
		ps, err := facts.ReadProcesses()
		if err != nil {
			return err
		}
		return ps.ExpectRoute(ps.Find(facts.KubeProxyName), 0, to)
	})
}
