package nodeloss

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"twok/internal/clock"
	"twok/internal/kube"
)

// api is the apiserver, for any number of goroutines.
type api struct {
	kube.Access
	anonymous, admin http.RoundTripper
}

var connect = sync.OnceValues(func() (*api, error) {
	access, err := kube.Load(kubeconfig)
	if err != nil {
		return nil, err
	}
	transport := access.Transport()
	transport.MaxIdleConnsPerHost = 200
	admin, err := access.RoundTripper(transport)
	return &api{access, transport, admin}, err
})

// open takes YAML, which for a PATCH is a merge patch.
func (a *api) open(ctx context.Context, method, path, text string) (io.ReadCloser, error) {
	body, err := yaml.YAMLToJSON([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", text, err)
	}
	if text == "" {
		body = nil
	}
	req, err := http.NewRequestWithContext(ctx, method, a.Server()+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := a.admin.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode/100 != 2 {
		answer, _ := kube.ReadBody(resp, 4096)
		return nil, fmt.Errorf("%s %s: %s", method, path, answer)
	}
	return resp.Body, nil
}

func (a *api) send(ctx context.Context, method, path, text string) error {
	answer, err := a.open(ctx, method, path, text)
	if err != nil {
		return err
	}
	defer answer.Close()
	_, err = io.Copy(io.Discard, answer)
	return err
}

// mirror follows a collection by a watch, so that waiting costs the apiserver nothing.
type mirror[T metav1.Object] struct {
	mu     sync.Mutex
	byName map[string]T
}

func (m *mirror[T]) follow(ctx context.Context, a *api, pathWithQuery string) {
	for version := "0"; clock.Sleep(ctx, pollInterval); {
		stream, err := a.open(ctx, http.MethodGet, pathWithQuery+"&watch=1&resourceVersion="+version, "")
		if err != nil {
			continue
		}
		for events := json.NewDecoder(stream); ; {
			var event struct {
				Type   string
				Object T
			}
			if events.Decode(&event) != nil || event.Type == "ERROR" {
				break
			}
			version = event.Object.GetResourceVersion()
			m.store(event.Object, event.Type == "DELETED")
		}
		stream.Close()
	}
}

func (m *mirror[T]) store(o T, isDeleted bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byName == nil {
		m.byName = map[string]T{}
	}
	m.byName[o.GetName()] = o
	if isDeleted {
		delete(m.byName, o.GetName())
	}
}

func (m *mirror[T]) get(name string) T {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byName[name]
}

func (m *mirror[T]) all() []T {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.byName))
}
