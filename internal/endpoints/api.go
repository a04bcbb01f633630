package endpoints

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"twok/internal/kube"
)

const (
	slicesPath  = "/apis/discovery.k8s.io/v1/namespaces/" + namespace + "/endpointslices"
	legacyPath  = "/api/v1/namespaces/" + namespace + "/endpoints"
	leasesPath  = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
	reviewsPath = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"

	requestTimeout = 5 * time.Second
	answerLimit    = 4 << 20
)

// client talks to one apiserver. One goroutine uses it.
type client struct {
	cfg    Config
	server string // in place of the kubeconfig's; empty: that one
	direct bool   // never through an HTTP proxy

	base      string
	transport *http.Transport // nil: the credentials are loaded before the next request
	rt        http.RoundTripper
}

// refusal is an answer other than 2xx.
type refusal struct {
	code    int
	message string
	wait    time.Duration // Retry-After
}

func (e *refusal) Error() string {
	return fmt.Sprintf("%d %s: %s", e.code, http.StatusText(e.code), e.message)
}

// statusOf returns the HTTP status in an error, or 0.
func statusOf(err error) int {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.code
	}
	return 0
}

func (c *client) open() error {
	access, err := kube.Load(c.cfg.Kubeconfig)
	if err != nil {
		return err
	}
	if c.server != "" {
		access.Base, err = url.Parse(c.server)
		if err != nil {
			return err
		}
		if access.TLS != nil {
			access.TLS.ServerName = c.cfg.ServerName
		}
	}
	t := access.Transport()
	if ip := net.ParseIP(access.Base.Hostname()); c.direct || ip.IsLoopback() {
		t.Proxy = nil
	}
	c.rt, err = access.RoundTripper(t)
	if err != nil {
		return err
	}
	c.base = access.Server()
	c.transport = t
	return nil
}

// close ends the connections. The next request reads the credentials again.
func (c *client) close() {
	if c.transport != nil {
		c.transport.CloseIdleConnections()
		c.transport = nil
	}
}

// ErrThroughService says that the API would be reached through the Service that a publisher fills.
var ErrThroughService = errors.New("the API would be reached through the Service " +
	"default/kubernetes, which could then not be repaired")

// connect returns a client for the API. It sends nothing yet.
func connect(cfg Config) (*client, error) {
	c := &client{cfg: cfg, server: cfg.Server}
	if err := c.open(); err != nil {
		return nil, err
	}
	u, err := url.Parse(c.base)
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

// call sends a request and returns the answer. An answer other than 2xx is a *refusal.
func (c *client) call(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	if c.transport == nil {
		if err := c.open(); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.rt.RoundTrip(req)
	var answer []byte
	if err == nil {
		answer, err = io.ReadAll(io.LimitReader(resp.Body, answerLimit))
		resp.Body.Close()
	}
	if err != nil {
		c.close()
		return nil, err
	}
	if resp.StatusCode/100 == 2 {
		return answer, nil
	}
	// Credentials may have been renewed, and a proxy may know a better server by now.
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode >= 500 {
		c.close()
	}
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // without it there is no wait
	return nil, &refusal{resp.StatusCode, explain(answer), time.Duration(seconds) * time.Second}
}

// explain returns the cause in an answer: the message of a Status, or the failed checks of /readyz.
func explain(answer []byte) string {
	var status struct{ Message string }
	if json.Unmarshal(answer, &status) == nil && status.Message != "" {
		return status.Message
	}
	var failed []string
	for line := range strings.Lines(string(answer)) {
		if check, ok := strings.CutPrefix(line, "[-]"); ok {
			name, _, _ := strings.Cut(check, ":")
			failed = append(failed, strings.TrimSpace(name))
		}
	}
	text := cmp.Or(strings.Join(failed, ", "), strings.Join(strings.Fields(string(answer)), " "))
	return fmt.Sprintf("%.300s", text)
}

// send sends a request and decodes the answer. what begins the error.
func send[T any](ctx context.Context, c *client, what, method, path string, in []byte) (*T, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out := new(T)
	answer, err := c.call(ctx, method, path, in)
	if err == nil {
		err = json.Unmarshal(answer, out)
	}
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w", what, c.base, err)
	}
	return out, nil
}

// get returns nil if there is no such object.
func get[T any](ctx context.Context, c *client, kind, path, name string) (*T, error) {
	object, err := send[T](ctx, c, "read the "+kind+" "+name, http.MethodGet, path+"/"+name, nil)
	if statusOf(err) == http.StatusNotFound {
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
func (w write) encode() (kind string, m meta, path string, body []byte, err error) {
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
		{"get", "", "nodes", "", c.cfg.Node},
	} {
		attributes, err := json.Marshal(p)
		if err != nil {
			return nil, err
		}
		body := fmt.Appendf(nil, `{"apiVersion":"authorization.k8s.io/v1",`+
			`"kind":"SelfSubjectAccessReview","spec":{"resourceAttributes":%s}}`, attributes)
		type review struct{ Status struct{ Allowed bool } }
		r, err := send[review](ctx, c, "ask for the permissions", http.MethodPost, reviewsPath, body)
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
	switch statusOf(err) {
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
	return problem(NoAPI, "check --server, and that an apiserver works", "%v", err)
}

const applyRBAC = "apply deploy/kubernetes/endpoints/rbac.yaml, and bind its roles to this user"
