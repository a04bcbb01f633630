package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// RequestTimeout ends each request of this file, unless its client has a Timeout.
	RequestTimeout = 5 * time.Second
	// AdmissionTimeout is longer than an apiserver lets a write wait for its webhooks, which is 34 s.
	AdmissionTimeout = 40 * time.Second
)

// The paths of collections.
const (
	NodesPath     = "/api/v1/nodes"
	AllSlicesPath = "/apis/discovery.k8s.io/v1/endpointslices"
	// SystemLeasesPath has the Leases of the controllers and the apiservers.
	SystemLeasesPath = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
)

// Request is Do with a timeout, and with an error that names the request.
func (c *Client) Request(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.Timeout, RequestTimeout))
	defer cancel()
	answer, err := c.Do(ctx, method, path, body)
	if err != nil {
		resource, _, _ := strings.Cut(path, "?")
		return nil, fmt.Errorf("%s %s: %w", method, resource, err)
	}
	return answer, nil
}

var errTooLarge = errors.New("it is too large")

// Get reads an object.
func Get[T any](ctx context.Context, c *Client, path string) (*T, error) {
	body, err := c.Request(ctx, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	return decode[T](path, body)
}

func decode[T any](path string, body []byte) (*T, error) {
	if len(body) >= responseLimit {
		return nil, fmt.Errorf("the response for %s: %w", path, errTooLarge)
	}
	object := new(T)
	if err := json.Unmarshal(body, object); err != nil {
		return nil, fmt.Errorf("the response for %s: %w", path, err)
	}
	return object, nil
}

// GetOptional returns nil for an object that does not exist.
func GetOptional[T any](ctx context.Context, c *Client, path string) (*T, error) {
	object, err := Get[T](ctx, c, path)
	if StatusCode(err) == http.StatusNotFound {
		return nil, nil
	}
	return object, err
}

// List reads a collection in pages. path may have a query.
func List[T any](ctx context.Context, c *Client, path string) (all []T, err error) {
	err = Each(ctx, c, path, func(item T) { all = append(all, item) })
	if err != nil {
		return nil, err
	}
	return all, nil
}

// Each is List for a caller that keeps only a part of each item. No item has managed fields, which
// are half of its size.
func Each[T any](ctx context.Context, c *Client, path string, take func(T)) error {
	type page struct {
		Metadata struct{ Continue string }
		Items    []T
	}
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	for limit, next := 100, ""; ; {
		p, err := Get[page](ctx, c,
			fmt.Sprintf("%s%slimit=%d&continue=%s", path, separator, limit, url.QueryEscape(next)))
		if errors.Is(err, errTooLarge) && limit > 1 {
			limit /= 2
			continue
		}
		if err != nil {
			return err
		}
		for _, item := range p.Items {
			if o, is := any(item).(metav1.Object); is {
				o.SetManagedFields(nil)
			}
			take(item)
		}
		next = p.Metadata.Continue
		if next == "" {
			return nil
		}
	}
}

// Send writes an object, or a patch.
func Send[T any](ctx context.Context, c *Client, method, path string, object T) error {
	body, err := json.Marshal(object)
	if err == nil {
		_, err = c.Request(ctx, method, path, body)
	}
	return err
}

// Exchange is Send for a caller that needs the answer.
func Exchange[Answer, T any](ctx context.Context, c *Client, method, path string,
	object T) (*Answer, error) {
	body, err := json.Marshal(object)
	if err == nil {
		body, err = c.Request(ctx, method, path, body)
	}
	if err != nil {
		return nil, err
	}
	return decode[Answer](path, body)
}

// DeleteOptions make a deletion conditional, or immediate. The zero value does neither.
type DeleteOptions struct {
	GraceSeconds *int `json:"gracePeriodSeconds,omitempty"`
	Only         struct {
		UID             string `json:"uid,omitempty"`
		ResourceVersion string `json:"resourceVersion,omitempty"`
	} `json:"preconditions,omitzero"`
}

// OnlyThis spares another object that has taken the name.
func OnlyThis(m metav1.ObjectMeta) (o DeleteOptions) {
	o.Only.UID = string(m.UID)
	return o
}

// Delete succeeds also if the object does not exist.
func (c *Client) Delete(ctx context.Context, path string, o DeleteOptions) error {
	err := Send(ctx, c, http.MethodDelete, path, o)
	if StatusCode(err) == http.StatusNotFound {
		return nil
	}
	return err
}

// MergePatch changes single fields. A nil text deletes its key.
type MergePatch struct {
	Meta struct {
		ResourceVersion string                  `json:"resourceVersion,omitempty"`
		Labels          map[string]*string      `json:"labels,omitempty"`
		Owners          []metav1.OwnerReference `json:"ownerReferences,omitempty"`
		Annotations     map[string]*string      `json:"annotations,omitempty"`
	} `json:"metadata"`
	Data map[string]string  `json:"data,omitempty"`
	Spec map[string]*string `json:"spec,omitempty"`
}

// PatchOf begins a patch that fails with a conflict if the object has changed.
func PatchOf(m metav1.ObjectMeta) (p MergePatch) {
	p.Meta.ResourceVersion = m.ResourceVersion
	return p
}

// Annotate sets an annotation, or deletes it if the text is empty.
func (p *MergePatch) Annotate(key, text string) {
	if p.Meta.Annotations == nil {
		p.Meta.Annotations = map[string]*string{}
	}
	p.Meta.Annotations[key] = OrNil(text)
}

// OrNil is the value of a merge patch that deletes a key if the text is empty.
func OrNil(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

// Patch sends a merge patch.
func (c *Client) Patch(ctx context.Context, path string, p MergePatch) error {
	return Send(ctx, c, http.MethodPatch, path, p)
}

// Edit is an operation of a JSON patch, which can change one item of a list.
type Edit struct {
	Op    string          `json:"op"`
	Path  string          `json:"path"`
	Value json.RawMessage `json:"value"`
}

// Set is the edit that gives a field a value.
func Set[T string | bool | []corev1.Taint](path string, value T) Edit {
	text, _ := json.Marshal(value) // none of these types can fail
	return Edit{Op: "add", Path: path, Value: text}
}

// IsConflict says whether a write has failed because another one came first.
func IsConflict(err error) bool { return StatusCode(err) == http.StatusConflict }
