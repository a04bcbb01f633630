package kubeadm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"twok/internal/kube"
	"twok/internal/ui"
)

const requestTimeout = 5 * time.Second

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
		_, err = get[nodeObject](ctx, a, nodePath(n.name))
		if err == nil {
			return a, nil
		}
		a.Close()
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

func (a api) do(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answer, err := a.Do(ctx, method, path, body)
	if err != nil {
		resource, _, _ := strings.Cut(path, "?")
		return nil, fmt.Errorf("%s %s: %w", method, resource, err)
	}
	return answer, nil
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
	_, err := a.do(ctx, http.MethodGet, "/readyz", nil)
	return err
}

func get[T any](ctx context.Context, a api, path string) (*T, error) {
	body, err := a.do(ctx, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	object := new(T)
	return object, json.Unmarshal(body, object)
}

// getOptional returns nil for an object that does not exist.
func getOptional[T any](ctx context.Context, a api, path string) (*T, error) {
	object, err := get[T](ctx, a, path)
	if kube.StatusCode(err) == http.StatusNotFound {
		return nil, nil
	}
	return object, err
}

// list reads a collection in pages. path ends in "?" or in "&".
func list[T any](ctx context.Context, a api, path string) (all []T, err error) {
	type page struct {
		Metadata struct{ Continue string }
		Items    []T
	}
	for next := ""; ; {
		p, err := get[page](ctx, a, path+"limit=100&continue="+next) // the token is safe in a URL
		if err != nil {
			return nil, err
		}
		all = append(all, p.Items...)
		next = p.Metadata.Continue
		if next == "" {
			return all, nil
		}
	}
}

// patch is a merge patch. A nil text deletes its key. With a resourceVersion it fails if the object
// has changed.
type patch struct {
	Metadata struct {
		ResourceVersion string             `json:"resourceVersion,omitempty"`
		Annotations     map[string]*string `json:"annotations,omitempty"`
	} `json:"metadata"`
	Data map[string]string  `json:"data,omitempty"`
	Spec map[string]*string `json:"spec,omitempty"`
}

func patchOf(m objectMeta) patch {
	var p patch
	p.Metadata.ResourceVersion = m.ResourceVersion
	return p
}

// annotate sets an annotation, or deletes it if the text is empty.
func (p *patch) annotate(key, text string) {
	p.Metadata.Annotations = map[string]*string{key: orNil(text)}
}

func orNil(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

func (a api) patch(ctx context.Context, path string, p patch) error {
	body, err := json.Marshal(p)
	if err == nil {
		_, err = a.do(ctx, http.MethodPatch, path, body)
	}
	return err
}

func (a api) delete(ctx context.Context, path string) error {
	_, err := a.do(ctx, http.MethodDelete, path, nil)
	if kube.StatusCode(err) == http.StatusNotFound {
		return nil
	}
	return err
}

// retryConflicts repeats a read and a write while another writer comes between them.
func retryConflicts(update func() error) (err error) {
	for range 5 {
		err = update()
		if !isConflict(err) {
			return err
		}
	}
	return errors.Join(errors.New("another program keeps changing the object"), err)
}

func isConflict(err error) bool { return kube.StatusCode(err) == http.StatusConflict }
