package proxy

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// servicePath is a small object that every cluster has, and that a kubelet may read.
	servicePath = "/api/v1/namespaces/default/services/kubernetes"
	leasesPath  = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/"
)

// readPath is the object that each probe reads. For a kubelet it is the node's Lease, because that
// has a priority level of its own, and does not queue behind the lists of all kubelets.
func readPath(id identity) string {
	if id.cert.Leaf != nil {
		if node, ok := strings.CutPrefix(id.cert.Leaf.Subject.CommonName, "system:node:"); ok {
			return leasesPath + url.PathEscape(node)
		}
	}
	return servicePath
}

// reader is what a prober knows of its reads at an apiserver.
type reader struct {
	works      bool // the last one has reached etcd
	found      bool // and the object
	refusedFor identity
	retryAt    time.Time
}

// readObject makes an apiserver read from its etcd. Its /readyz does so at most once a second, and
// answers from a cache otherwise. So among many proxies, most would see no probe hang.
func (p *prober) readObject(ctx context.Context, q question, s *sighting) {
	r := &p.reader
	r.works = false
	if q.id.cert == nil {
		s.unlocated = "the probes have no --cert"
		return
	}
	if r.refusedFor != q.id || time.Now().After(r.retryAt) {
		a, err := p.ready.get(ctx, q.id, readPath(q.id), answerLimit)
		switch {
		case err != nil:
			s.fail(ctx, err, q.id)
			return
		case a.status == http.StatusOK || a.status == http.StatusNotFound:
			if r.found && a.status == http.StatusNotFound {
				p.locator.askedOn = 0 // its etcd may have begun anew
			}
			r.works = true
			r.found = a.status == http.StatusOK
		case a.status >= http.StatusInternalServerError:
			s.result = Failing
			s.detail = fmt.Sprintf("a read from its etcd is %d %s", a.status, http.StatusText(a.status))
			return
		case a.status == http.StatusUnauthorized, a.status == http.StatusForbidden:
			r.refusedFor = q.id
			r.retryAt = time.Now().Add(refusedInterval)
		}
	}
	if p.serviceGone {
		p.locator.askedOn = 0
	}
	p.locate(ctx, q, s, p.servicePosition)
	if p.serviceGone && s.result == Ready {
		s.result = Failing
		s.detail = "it has lost the Service default/kubernetes: its etcd may be empty"
	}
}

// servicePosition has a connection of its own, which it may break off.
func (p *prober) servicePosition(ctx context.Context, id identity) (position, error) {
	a, err := p.service.get(ctx, id, servicePath, answerLimit)
	if err != nil {
		return position{}, err
	}
	p.serviceGone = a.status == http.StatusNotFound && (p.locator.worked || p.serviceGone)
	var service struct {
		Metadata struct {
			UID               string
			ResourceVersion   int64 `json:",string"`
			CreationTimestamp time.Time
		}
	}
	err = json.Unmarshal(a.body, &service)
	if a.status != http.StatusOK || err != nil || service.Metadata.UID == "" {
		return position{}, fmt.Errorf("get the Service default/kubernetes: status %d", a.status)
	}
	m := service.Metadata
	return position{
		cluster: fmt.Sprintf("%.36s", m.UID), version: m.ResourceVersion,
		seniority: -m.CreationTimestamp.Unix(),
	}, nil
}
