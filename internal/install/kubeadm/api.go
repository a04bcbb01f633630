package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"twok/internal/kube"
	"twok/internal/ui"
)

// api is the Kubernetes API, with the rights that this node has.
type api struct{ *kube.Client }

// through is a client that uses a kubeconfig's credentials at another server.
func through(kubeconfig string, s server) api {
	return api{&kube.Client{Kubeconfig: kubeconfig, Server: s.URL, ServerName: s.Name, Direct: true}}
}

// connect returns the first way to the API that works: the proxy, the node's own apiserver, or
// what the kubeconfig names. The caller closes it.
func connect(ctx context.Context, n node) (api, error) {
	ways := []api{through(n.kubeconfig(), proxyServer)}
	if n.isControlPlane() {
		ways = append(ways, ownAPIServer(n))
	}
	ways = append(ways, through(n.kubeconfig(), server{}))
	var err error
	for _, a := range ways {
		_, err = kube.Get[kube.Node](ctx, a.Client, nodePath(n.name))
		if err == nil {
			return a, nil
		}
		a.Close()
		if kube.StatusCode(err) == http.StatusNotFound {
			// The cure is in the text, because callers replace the hint with one for a missing API.
			return api{}, fmt.Errorf("the cluster has no Node %s; restart the kubelet to register it "+
				"again, or run `kubeadm reset` first if the node has left", n.name)
		}
	}
	if ctx.Err() != nil {
		return api{}, ctx.Err()
	}
	return api{}, ui.Hint(fmt.Errorf("the Kubernetes API, with %s: %w", n.kubeconfig(), err),
		"try `kubectl --kubeconfig "+n.kubeconfig()+" get node "+n.name+"`")
}

func ownAPIServer(n node) api { return apiserverAt(n.apiserverAddress()) }

// apiserverAt is for a control-plane node.
func apiserverAt(address string) api {
	return through(adminKubeconfig, server{URL: "https://" + address, Name: proxyServer.Name})
}

// close may be called on the zero value.
func (a api) close() {
	if a.Client != nil {
		a.Close()
	}
}

// ready asks for /readyz, and closes the client.
func (a api) ready(ctx context.Context) error {
	defer a.Close()
	_, err := a.Request(ctx, http.MethodGet, "/readyz", nil)
	return err
}

// retryConflicts repeats a read and a write while another writer comes between them.
func retryConflicts(update func() error) (err error) {
	for range 5 {
		err = update()
		if !kube.IsConflict(err) {
			return err
		}
	}
	return errors.Join(errors.New("another program keeps changing the object"), err)
}
