package facts

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/kube"
	"twok/internal/watch"
)

// The variables by which a pod's client finds the API. A network plugin that implements Services
// cannot use one, so it overrides them.
const (
	hostVariable = "KUBERNETES_SERVICE_HOST"
	portVariable = "KUBERNETES_SERVICE_PORT"
)

// Override is a pod in its node's network that does not reach the API through the Service.
type Override struct {
	Pod         *corev1.Pod
	Host, Port  string       // Host is empty if it cannot be read, as in a Secret
	OwnNode     bool         // Host is that of the pod's node, whichever that is
	NamesServer bool         // it expects another name than Host in the certificate
	Addresses   []netip.Addr // of Host, as this machine resolves it
}

// IsProxy says whether the pod uses its node's proxy.
func (o Override) IsProxy() bool {
	return watch.IsLoopback(o.Host) && "127.0.0.1:"+o.Port == ProxyAddress
}

// ReadOverrides reads the ConfigMaps from which these pods take those variables.
func ReadOverrides(ctx context.Context, a API, pods []*corev1.Pod) (all []Override, err error) {
	configMaps := map[string]map[string]string{}
	read := func(namespace, name string) map[string]string {
		path := "/api/v1/namespaces/" + namespace + "/configmaps/" + name
		if _, isKnown := configMaps[path]; !isKnown {
			found, readErr := kube.GetOptional[corev1.ConfigMap](ctx, a.Client, path)
			err = cmp.Or(err, readErr)
			configMaps[path] = cmp.Or(found, &corev1.ConfigMap{}).Data
		}
		return configMaps[path]
	}
	addresses := map[string][]netip.Addr{}
	for _, p := range pods {
		o, has := OverrideOf(p, read)
		if !has {
			continue
		}
		if _, isKnown := addresses[o.Host]; !isKnown {
			addresses[o.Host] = addressesOf(ctx, o.Host)
		}
		o.Addresses = addresses[o.Host]
		all = append(all, o)
	}
	return all, err
}

func addressesOf(ctx context.Context, host string) (all []netip.Addr) {
	for _, address := range resolve(ctx, Server{URL: net.JoinHostPort(host, "443")}) {
		all = append(all, address.Addr())
	}
	return all
}

// OverrideOf follows the kubelet, for which a later source of a variable wins.
func OverrideOf(p *corev1.Pod,
	configMap func(namespace, name string) map[string]string) (Override, bool) {
	if !p.Spec.HostNetwork {
		return Override{}, false
	}
	for _, c := range slices.Concat(p.Spec.Containers, p.Spec.InitContainers) {
		values, ownNode := map[string]string{}, false
		for _, source := range c.EnvFrom {
			if source.ConfigMapRef == nil {
				continue
			}
			for key, value := range configMap(p.Namespace, source.ConfigMapRef.Name) {
				values[source.Prefix+key] = value
			}
		}
		for _, v := range c.Env {
			switch from := v.ValueFrom; {
			case v.Name != hostVariable && v.Name != portVariable:
			case from != nil && from.ConfigMapKeyRef != nil:
				ref := from.ConfigMapKeyRef
				if value, has := configMap(p.Namespace, ref.Name)[ref.Key]; has {
					values[v.Name] = value
				}
			case from != nil && from.FieldRef != nil && v.Name == hostVariable:
				values[v.Name] = p.Status.HostIP
				ownNode = true
			default:
				values[v.Name] = v.Value
			}
		}
		if host, has := values[hostVariable]; has {
			return Override{Pod: p, Host: host, Port: cmp.Or(values[portVariable], "443"),
				OwnNode: ownNode}, true
		}
	}
	return Override{}, false
}

// readKubeProxies is for a cluster in which no watcher points kube-proxy to the proxy. It finds the
// kubeconfig among the ConfigMaps that a pod mounts.
func readKubeProxies(ctx context.Context, a API, pods []*corev1.Pod) ([]Override, error) {
	i := slices.IndexFunc(pods, func(p *corev1.Pod) bool {
		return p.Labels["k8s-app"] == KubeProxyName && !kube.IsStatic(p)
	})
	if i < 0 {
		return nil, nil
	}
	o := Override{Pod: pods[i]}
	for _, v := range o.Pod.Spec.Volumes {
		if v.ConfigMap == nil {
			continue
		}
		found, err := kube.GetOptional[corev1.ConfigMap](ctx, a.Client,
			"/api/v1/namespaces/"+o.Pod.Namespace+"/configmaps/"+v.ConfigMap.Name)
		if err != nil {
			return nil, err
		}
		for _, text := range cmp.Or(found, &corev1.ConfigMap{}).Data {
			if s := serverURL.FindStringSubmatch(text); s != nil {
				u := url.URL{Host: s[1]}
				o.Host, o.Port = u.Hostname(), cmp.Or(u.Port(), "443")
				o.NamesServer = nameLine.MatchString(text)
				o.Addresses = addressesOf(ctx, o.Host)
			}
		}
	}
	return []Override{o}, nil
}

// serverURL also finds the server of Talos' kubeconfig, which has no current context.
var serverURL = regexp.MustCompile(`\bserver: *["']?https://([^\s"'/,}]+)`)

// FindUncertified asks each apiserver that is ready for its certificate.
func (f *Facts) FindUncertified(ctx context.Context) {
	f.Uncertified = map[string][]string{}
	for _, server := range f.Cluster.Endpoints {
		for _, name := range watch.MissingNames(ctx, APIServerAt(server.String()).Client) {
			f.Uncertified[name] = append(f.Uncertified[name], server.Addr().String())
		}
	}
}
