package endpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/kube"
)

const (
	slicesPath  = "/apis/discovery.k8s.io/v1/namespaces/" + namespace + "/endpointslices"
	legacyPath  = "/api/v1/namespaces/" + namespace + "/endpoints"
	leasesPath  = kube.SystemLeasesPath
	reviewsPath = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"

	requestTimeout = 5 * time.Second
)

// client reads and writes the objects that a publisher needs. One goroutine uses it.
type client struct {
	kube.Client
	node string // the name of this machine's Node
}

// newClient returns a client for the API. It has not loaded the credentials yet.
func newClient(cfg Config) *client {
	return &client{node: cfg.Node, Client: kube.Client{
		Kubeconfig: cfg.Kubeconfig, Server: cfg.Server, ServerName: cfg.ServerName,
	}}
}

// probeClient returns a client for the server at a published address.
func probeClient(cfg Config, target netip.AddrPort) *kube.Client {
	return &kube.Client{
		Kubeconfig: cfg.Kubeconfig, Server: "https://" + target.String(), ServerName: cfg.ServerName,
		Direct: true,
	}
}

// ErrThroughService says that the API would be reached through the Service that a publisher fills.
var ErrThroughService = errors.New("the API would be reached through the Service " +
	"default/kubernetes, which could then not be repaired")

// connect returns a client for the API. It sends nothing yet.
func connect(cfg Config) (*client, error) {
	c := newClient(cfg)
	if err := c.Open(); err != nil {
		return nil, err
	}
	u, err := url.Parse(c.URL())
	if err != nil {
		return nil, err
	}
	// Some distributions point the variable at a local proxy.
	service, err := netip.ParseAddr(os.Getenv("KUBERNETES_SERVICE_HOST"))
	if host := u.Hostname(); err == nil && !service.IsLoopback() && host == service.String() ||
		strings.HasPrefix(host, serviceName+"."+namespace) {
		return nil, ErrThroughService
	}
	return c, nil
}

// send sends a request and decodes the answer. what begins the error.
func send[T any](ctx context.Context, c *client, what, method, path string, in []byte) (*T, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out := new(T)
	answer, err := c.Do(ctx, method, path, in)
	if err == nil {
		err = json.Unmarshal(answer, out)
	}
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w", what, c.URL(), err)
	}
	return out, nil
}

// get returns nil if there is no such object.
func get[T any](ctx context.Context, c *client, kind, path, name string) (*T, error) {
	object, err := send[T](ctx, c, "read the "+kind+" "+name, http.MethodGet, path+"/"+name, nil)
	if kube.StatusCode(err) == http.StatusNotFound {
		return nil, nil
	}
	return object, err
}

func list[T any](ctx context.Context, c *client, kind, path, selector string) ([]T, error) {
	path += "?labelSelector=" + url.QueryEscape(selector)
	l, err := send[struct{ Items []T }](ctx, c, "list the "+kind, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	return l.Items, nil
}

// slicesInService reads through to etcd, so it fails without a quorum.
func (c *client) slicesInService(ctx context.Context) ([]slice, error) {
	return list[slice](ctx, c, "EndpointSlices", slicesPath, serviceLabel+"="+serviceName)
}

// encode returns the object's kind, its metadata, the path of its collection, and its JSON.
func (w write) encode() (kind string, m metav1.ObjectMeta, path string, body []byte, err error) {
	if w.slice != nil {
		body, err = json.Marshal(w.slice)
		return w.slice.Kind, w.slice.Meta, slicesPath, body, err
	}
	body, err = json.Marshal(w.legacy)
	return w.legacy.Kind, w.legacy.Meta, legacyPath, body, err
}

func (c *client) write(ctx context.Context, w write) error {
	kind, m, path, body, err := w.encode()
	if err != nil {
		return err
	}
	verb := "create"
	method := http.MethodPost
	if m.ResourceVersion != "" {
		verb = "update"
		method = http.MethodPut
		path = path + "/" + m.Name
	}
	if w.deletes {
		verb = "delete"
		method = http.MethodDelete
		body = fmt.Appendf(nil, `{"preconditions":{"resourceVersion":%q}}`, m.ResourceVersion)
	}
	what := verb + " the " + kind + " " + m.Name
	_, err = send[struct{}](ctx, c, what, method, path+"?fieldManager="+manager, body)
	return err
}

// permission is one thing that RBAC must allow.
type permission struct {
	Verb      string `json:"verb"`
	Group     string `json:"group"`
	Resource  string `json:"resource"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name,omitempty"`
}

func (p permission) String() string {
	if p.Namespace == "" {
		return p.Verb + " " + p.Resource
	}
	return p.Verb + " " + p.Resource + " in " + p.Namespace
}

// denied asks the API which of a publisher's permissions are missing. Otherwise a missing one would
// show only when a server fails.
func (c *client) denied(ctx context.Context) (missing []permission, err error) {
	const discovery, kind = "discovery.k8s.io", "endpointslices"
	for _, p := range []permission{
		{"list", discovery, kind, namespace, ""},
		{"get", discovery, kind, namespace, serviceName},
		{"create", discovery, kind, namespace, ""},
		{"update", discovery, kind, namespace, ""},
		{"get", "", "endpoints", namespace, serviceName},
		{"create", "", "endpoints", namespace, ""},
		{"update", "", "endpoints", namespace, serviceName},
		{"list", "coordination.k8s.io", "leases", "kube-system", ""},
		{"get", "", "nodes", "", c.node},
	} {
		attributes, err := json.Marshal(p)
		if err != nil {
			return nil, err
		}
		body := fmt.Appendf(nil, `{"apiVersion":"authorization.k8s.io/v1",`+
			`"kind":"SelfSubjectAccessReview","spec":{"resourceAttributes":%s}}`, attributes)
		type review struct{ Status struct{ Allowed bool } }
		r, err := send[review](ctx, c, "check the permissions", http.MethodPost, reviewsPath, body)
		if err != nil {
			return nil, err
		}
		if !r.Status.Allowed {
			missing = append(missing, p)
		}
	}
	return missing, nil
}

// apiProblem describes a request that has failed.
func apiProblem(err error) Problem {
	switch kube.StatusCode(err) {
	case http.StatusForbidden:
		return problem(NoPermission, applyRBAC, "%v", err)
	case http.StatusUnauthorized:
		return problem(NoPermission, "renew the credentials", "%v", err)
	case http.StatusTooManyRequests:
		return problem(NoAPI, "the API is overloaded; the publisher waits and tries again", "%v", err)
	case http.StatusConflict:
		return problem(NoAPI, "find out who else writes this object; each node needs its own --node",
			"%v", err)
	}
	return problem(NoAPI, "check --server, and that an apiserver is healthy", "%v", err)
}

const applyRBAC = "apply deploy/kubernetes/endpoints/rbac.yaml, and bind its roles to this user"
