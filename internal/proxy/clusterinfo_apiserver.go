package proxy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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

// objectReader is what a prober remembers of its reads at an apiserver.
type objectReader struct {
	works bool // the last read has reached etcd, so /readyz need not check etcd
	found bool // the object was there; if it vanishes, etcd may have begun anew
	// A read that was refused is not repeated with the same identity before retryAt.
	refusedFor identity
	retryAt    time.Time
}

// readObject makes an apiserver read from its etcd. Its /readyz does so at most once a second, and
// answers from a cache otherwise. So among many proxies, most would see no probe hang.
func (p *prober) readObject(ctx context.Context, req probeRequest, result *probeResult) {
	r := &p.objectReader
	r.works = false
	if req.id.cert == nil {
		result.clusterError = "the probes have no --cert"
		return
	}
	if r.refusedFor != req.id || time.Now().After(r.retryAt) {
		a, err := p.ready.get(ctx, req.id, readPath(req.id), responseLimit)
		switch {
		case err != nil:
			result.fail(ctx, err, req.id)
			return
		case a.status == http.StatusOK || a.status == http.StatusNotFound:
			if r.found && a.status == http.StatusNotFound {
				p.clusterReader.connection = 0 // its etcd may have begun anew
			}
			r.works = true
			r.found = a.status == http.StatusOK
		case a.status >= http.StatusInternalServerError:
			result.state = Failing
			result.detail = fmt.Sprintf("a read from its etcd returned %d %s", a.status,
				http.StatusText(a.status))
			return
		case a.status == http.StatusUnauthorized, a.status == http.StatusForbidden:
			r.refusedFor = req.id
			r.retryAt = time.Now().Add(refusedInterval)
		}
	}
	if p.serviceGone {
		p.clusterReader.connection = 0
	}
	p.readCluster(ctx, req, result, p.serviceClusterInfo)
	if p.serviceGone && result.state == Ready {
		result.state = Failing
		result.detail = "it has lost the Service default/kubernetes: its etcd may be empty"
	}
}

// serviceClusterInfo has a connection of its own, which it may break off.
func (p *prober) serviceClusterInfo(ctx context.Context, id identity) (clusterInfo, error) {
	a, err := p.service.get(ctx, id, servicePath, responseLimit)
	if err != nil {
		return clusterInfo{}, err
	}
	p.serviceGone = a.status == http.StatusNotFound && (p.clusterReader.worked || p.serviceGone)
	var service metav1.PartialObjectMetadata
	err = json.Unmarshal(a.body, &service)
	m := service.ObjectMeta
	version, versionErr := strconv.ParseInt(cmp.Or(m.ResourceVersion, "0"), 10, 64)
	if a.status != http.StatusOK || cmp.Or(err, versionErr) != nil || m.UID == "" {
		return clusterInfo{}, fmt.Errorf("get the Service default/kubernetes: status %d", a.status)
	}
	return clusterInfo{
		cluster: fmt.Sprintf("%.36s", m.UID), version: version,
		seniority: -m.CreationTimestamp.Unix(),
	}, nil
}
