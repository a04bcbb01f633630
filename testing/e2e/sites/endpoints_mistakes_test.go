package sites

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"twok/testing/lab"
)

// mistakes must each give a message with the cause, and cost no connection.
func (s *testCluster) mistakes() {
	status := s.intercept("b")
	s.works("409 and 429", ownZones, func() {
		s.publishers["b"].End(syscall.SIGTERM, lab.WaitTimeout)
		status.Store(http.StatusConflict)
		s.startPublisher("b", "--server", "https://127.0.0.1:7500", "--zones", "d")
		s.awaitProblem("b", "409 Conflict: Operation cannot be fulfilled")
		status.Store(http.StatusTooManyRequests)
		s.awaitProblem("b", "429 Too Many Requests")
		s.awaitService(whole)
		status.Store(0)
		s.awaitService("a=a b=b c=c,d")
		s.publishers["b"].End(syscall.SIGTERM, lab.WaitTimeout)
		s.startPublisher("b")
		s.awaitService(whole)
	})

	s.works("missing RBAC", ownZones, func() {
		s.shell("kubectl delete -n default rolebinding twok-endpoints")
		for _, z := range s.zones {
			s.awaitProblem(z, `resource "endpointslices"`)
		}
		s.inPod("b", false, "update endpointslices in default", "--check")
		s.awaitService(whole)
	})
	s.shell("kubectl apply -k my-endpoints")
	for _, z := range s.zones {
		s.awaitProblem(z, "")
	}

	s.works("a node without a zone label", "a>a b>a b>b b>c c>c", func() {
		s.shell("kubectl label node b topology.kubernetes.io/zone-")
		s.awaitProblem("b", "has lost its zone label")
		s.awaitService(whole)
		s.shell("kubectl delete -n default endpointslice kubernetes-b")
		s.awaitProblem("b", "has no zone label")
		s.awaitService("a=a b=twok-no-zone c=c")
	})
	s.shell("kubectl label node b topology.kubernetes.io/zone=b")

	s.works("more zones than hints", ownZones, func() {
		s.mountSettings("zones", strings.Join(strings.Split("efghijklmnopqrstuvwxyz", ""), ","))
		s.awaitProblem("a", "pods in z use all ready servers")
		s.awaitService("a=a,l,m,n,o,p,q,r b=b,s,t,u,v,w,x,y c=c,e,f,g,h,i,j,k")
	})
	s.mountSettings("zones", "")
	s.awaitService(whole)
}

// intercept listens between a site's publisher and its apiserver. With 429 in the result it refuses
// each request. With 409 it changes each slice just before the publisher does.
func (s *testCluster) intercept(site string) *atomic.Int64 {
	var status atomic.Int64
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: s.k.Addr(site)})
	forward.Transport = s.k.Client("").Transport
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case status.Load() == http.StatusTooManyRequests:
			w.Header().Set("Retry-After", "1")
			http.Error(w, "Too many requests, please try again later.", http.StatusTooManyRequests)
			return
		case status.Load() == http.StatusConflict && r.Method == http.MethodPut && strings.HasPrefix(r.URL.Path, slicesPath):
			_, err := s.k.Request(context.WithoutCancel(r.Context()), site, http.MethodPatch, r.URL.Path, fmt.Sprintf(
				`{"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", `+
					`"metadata": {"name": %q, "annotations": {"test": "%d"}}}`, filepath.Base(r.URL.Path), time.Now().UnixNano()))
			if err != nil {
				s.t.Error(err)
			}
		}
		forward.ServeHTTP(w, r)
	})}
	var l net.Listener
	s.Must(s.In(site, func() (err error) {
		l, err = net.Listen("tcp", "127.0.0.1:7500")
		return err
	}))
	pki, done := filepath.Dir(s.k.CA), make(chan error)
	go func() { done <- server.ServeTLS(l, filepath.Join(pki, "server.crt"), filepath.Join(pki, "server.key")) }()
	s.t.Cleanup(func() {
		s.Must(server.Close())
		if <-done != http.ErrServerClosed {
			s.t.Error("the interceptor has failed")
		}
	})
	return &status
}
