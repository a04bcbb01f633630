package kubeadm

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"twok/internal/kube"
)

const (
	kubeProxyName = "kube-proxy"
	kubeProxyPath = systemPath + "/configmaps/kube-proxy"
	kubeconfigKey = "kubeconfig.conf"
	// formerAnnotation holds the server that the ConfigMap named before twok changed it.
	formerAnnotation = "twok/former-server"
)

// kubeProxyConfig is the ConfigMap kube-proxy.
type kubeProxyConfig struct {
	kube.ConfigMap
	server server
	former *server // nil: twok has not changed it, or kubeadm has written it anew
	// damaged says that formerAnnotation does not hold former, because another program has changed it.
	damaged bool
}

func readKubeProxyConfig(ctx context.Context, a api, n node) (*kubeProxyConfig, error) {
	found, err := kube.GetOptional[kube.ConfigMap](ctx, a.Client, kubeProxyPath)
	if err != nil || found == nil || found.Data[kubeconfigKey] == "" {
		return nil, err
	}
	config := &kubeProxyConfig{ConfigMap: *found}
	config.server, err = serverOf([]byte(found.Data[kubeconfigKey]))
	if err != nil {
		return nil, fmt.Errorf("the ConfigMap kube-system/kube-proxy: %w", err)
	}
	config.former, config.damaged =
		formerOf(found.Meta.Annotations[formerAnnotation], config.server, n.formerServer)
	return config, nil
}

// formerOf reads formerAnnotation, whatever has become of it. Kubespray, for example, rewrites each
// line of the ConfigMap that has "server:", and so this annotation together with the kubeconfig.
func formerOf(annotation string, now server, standIn *server) (former *server, damaged bool) {
	var noted server
	switch err := json.Unmarshal([]byte(annotation), &noted); {
	case err == nil && strings.HasPrefix(noted.URL, "https://") && !noted.isProxy():
		return &noted, false
	case now.isProxy():
		return standIn, standIn != nil || annotation != ""
	case annotation != "":
		return &now, true
	}
	return nil, false
}

// stepKubeProxy carries out what decideKubeProxy says, and returns a sentence about it, or nothing.
func stepKubeProxy(ctx context.Context, a api, c cluster) (did string, err error) {
	config := c.kubeProxy
	switch decideKubeProxy(c) {
	case useProxy:
		return "every node has the proxy: the ConfigMap kube-proxy names it now",
			config.write(ctx, a, proxyServer, config.server)
	case useFormerServer:
		did = fmt.Sprintf("the ConfigMap kube-proxy names %s again, for %s",
			config.former.URL, listNames(c.withoutProxy()))
		return did, config.write(ctx, a, *config.former, *config.former)
	case mendAnnotation:
		did = "mended the annotation " + formerAnnotation + " of the ConfigMap kube-proxy"
		if config.former != nil {
			return did, config.write(ctx, a, config.server, *config.former)
		}
		p := kube.PatchOf(config.Meta)
		p.Annotate(formerAnnotation, "")
		return did, a.Patch(ctx, kubeProxyPath, p)
	case restartWithoutProxy:
		for _, node := range c.withoutProxy() {
			if err := restartKubeProxy(ctx, a, node); err != nil {
				return "", err
			}
		}
		p := kube.PatchOf(config.Meta)
		p.Annotate(formerAnnotation, "")
		return "restarted kube-proxy on " + listNames(c.withoutProxy()), a.Patch(ctx, kubeProxyPath, p)
	}
	return "", nil
}

func (c kubeProxyConfig) write(ctx context.Context, a api, to, former server) error {
	kubeconfig, err := withServer([]byte(c.Data[kubeconfigKey]), to)
	if err != nil {
		return err
	}
	annotation, err := json.Marshal(former)
	if err != nil {
		return err
	}
	p := kube.PatchOf(c.Meta)
	p.Data = map[string]string{kubeconfigKey: string(kubeconfig)}
	p.Annotate(formerAnnotation, string(annotation))
	return a.Patch(ctx, kubeProxyPath, p)
}

func kubeProxyPods(ctx context.Context, a api, node string) ([]kube.Object, error) {
	return kube.List[kube.Object](ctx, a.Client,
		systemPath+"/pods?labelSelector=k8s-app=kube-proxy&fieldSelector=spec.nodeName="+node)
}

// restartKubeProxy deletes a node's pod, unless that is being replaced already. The node's rules
// stay in force meanwhile. A kubelet may do this for its own node.
func restartKubeProxy(ctx context.Context, a api, node string) error {
	pods, err := kubeProxyPods(ctx, a, node)
	isEnding := func(pod kube.Object) bool { return pod.Meta.IsEnding() }
	if err != nil || slices.ContainsFunc(pods, isEnding) {
		return err
	}
	for _, pod := range pods {
		if err := a.Delete(ctx, kube.PodPath(pod.Meta), kube.OnlyThis(pod.Meta)); err != nil {
			return err
		}
	}
	return nil
}

// moveKubeProxy restarts this node's kube-proxy, and waits until it uses the ConfigMap's server.
func moveKubeProxy(ctx context.Context, a api, node string, to server, timeout time.Duration,
	log io.Writer) error {
	ps, err := readProcesses()
	if err != nil {
		return err
	}
	old := ps.find(kubeProxyName)
	if old.pid == 0 || ps.expectRoute(old, 0, to) == nil {
		return nil
	}
	if err := restartKubeProxy(ctx, a, node); err != nil {
		return err
	}
	return await(ctx, timeout, log, "kube-proxy to connect to "+to.URL, func() error {
		ps, err := readProcesses()
		if err != nil {
			return err
		}
		return ps.expectRoute(ps.find(kubeProxyName), 0, to)
	})
}
