package nodeloss

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"twok/internal/clock"
	"twok/internal/kube"
)

// pace delays the first list of a round, of the catalog and of the census, as in a large cluster.
// Without it a dozen controllers keep two cores busy.
const pace = 400 * time.Millisecond

var (
	quiet = log.New(io.Discard, "", 0)

	namespacedList = regexp.MustCompile(
		`/v1/(pods|leases|services|persistentvolumeclaims|endpointslices|deployments|\w+sets)$`)
	sharedNamespace = regexp.MustCompile(`/namespaces/kube-[\w-]+/leases`)
)

// proxy is the way of one process to the API.
type proxy struct {
	m           *machine
	server      *httptest.Server
	next        http.RoundTripper
	connections atomic.Int32
	dropsWrites atomic.Bool // and lets the process believe that they have succeeded
}

func (m *machine) newProxy(next http.RoundTripper) *proxy {
	p := &proxy{m: m, next: next}
	forward := &httputil.ReverseProxy{Rewrite: p.confine, Transport: p, ErrorLog: quiet}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	m.s.must(err)
	p.server = m.s.serve(counting{listener, &p.connections}, forward.ServeHTTP)
	return p
}

type counting struct {
	net.Listener
	accepted *atomic.Int32
}

func (l counting) Accept() (net.Conn, error) {
	defer l.accepted.Add(1)
	return l.Listener.Accept()
}

func (p *proxy) client(token string) kube.Client {
	file := filepath.Join(p.m.s.TempDir(), "kubeconfig")
	p.m.s.must(os.WriteFile(file, fmt.Appendf(nil, `current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: %q, certificate-authority-data: %s}}]
users: [{name: u, user: {token: %q}}]`, p.server.URL, caBundle(), token), 0o600))
	return kube.Client{Kubeconfig: file}
}

func caBundle() string {
	cert, _ := certificate.PEM()
	return base64.StdEncoding.EncodeToString(cert)
}

// confine hides the other scenarios.
func (p *proxy) confine(r *httputil.ProxyRequest) {
	s := p.m.s
	r.SetURL(s.Base)
	u := r.Out.URL
	u.Path = sharedNamespace.ReplaceAllString(u.Path, "/namespaces/"+s.id+"/leases")
	switch {
	case s.seesAll:
	case u.Path == kube.NodesPath:
		u.RawQuery += "&labelSelector=scenario=" + s.id
	case u.Path == "/api/v1/namespaces":
		u.RawQuery += "&fieldSelector=metadata.name=" + s.id
	default:
		u.Path = namespacedList.ReplaceAllString(u.Path, "/v1/namespaces/"+s.id+"/$1")
	}
}

func (p *proxy) RoundTrip(r *http.Request) (*http.Response, error) {
	isRead := r.Method == http.MethodGet
	switch drops := p.dropsWrites.Load(); {
	case drops && !isRead:
		return answer(http.StatusOK), nil
	case !drops && p.m.cutOff.Load():
		return answer(http.StatusTooManyRequests), nil // which costs no new connection
	case isRead:
		return p.forwardRead(r)
	}
	return p.forwardWrite(r)
}

func (p *proxy) forwardRead(r *http.Request) (*http.Response, error) {
	s := p.m.s
	pace := pace
	if s.isUnpaced {
		pace = 0
	}
	switch list := path.Base(r.URL.Path); {
	case r.URL.Query().Get("continue") != "":
	case list == "leases" && r.URL.Query().Has("resourceVersion"): // the poll beside the loop
		clock.Sleep(r.Context(), 8*pace)
	case list == "nodes":
		s.rounds.Add(1)
		time.Sleep(pace)
	case list == "replicasets":
		time.Sleep(pace)
	case list == "pods" && !strings.Contains(r.URL.RawQuery, "nodeName"):
		time.Sleep(pace / 2)
	}
	return p.next.RoundTrip(r)
}

func (p *proxy) forwardWrite(r *http.Request) (*http.Response, error) {
	s := p.m.s
	body, err := io.ReadAll(cmp.Or(r.Body, io.ReadCloser(http.NoBody)))
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	w := s.classify(r, string(body))
	isRejected, isContested := s.begin(w)
	for s.isDelayed(w) && r.Context().Err() == nil {
		time.Sleep(pollInterval)
	}
	if isRejected {
		s.end(w, http.StatusForbidden)
		return answer(http.StatusForbidden), nil
	}
	if isContested {
		touch := fmt.Sprintf("metadata: {annotations: {touched: %q}}", w.began)
		isContested = s.try(http.MethodPatch, strings.TrimSuffix(r.URL.Path, "/status"), touch) == nil
	}
	resp, err := p.next.RoundTrip(r)
	if err != nil {
		s.end(w, http.StatusBadGateway)
		return nil, err
	}
	if isContested && resp.StatusCode/100 == 2 {
		s.Errorf("no precondition: %s", w)
	}
	if isContested && resp.StatusCode < http.StatusInternalServerError {
		s.endContest(w.kind)
	}
	s.end(w, resp.StatusCode)
	return resp, nil
}

func answer(code int) *http.Response {
	return &http.Response{StatusCode: code, Body: io.NopCloser(strings.NewReader("{}"))}
}
