package proxy

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/grpc/status"
)

const (
	// servicePath is a small object that every cluster has, and that a kubelet may read.
	servicePath = "/api/v1/namespaces/default/services/kubernetes"
	// readAgainAfter spaces the reads that RBAC refuses.
	readAgainAfter = time.Minute
	// locateInterval is the time between two questions for the position of an etcd member.
	locateInterval = 10 * time.Second
	// locateTimeout ends the first of these questions on a connection.
	locateTimeout = 3 * time.Second
)

// readService makes an apiserver read from its etcd. Its /readyz does so at most once a second, and
// answers from a cache otherwise. So among many proxies, most would see no probe hang.
func (p *prober) readService(ctx context.Context, q question, s *sighting) {
	p.reads = false
	if q.id.cert == nil {
		s.unlocated = "the probes have no --cert"
		return
	}
	if p.refusedFor == q.id && time.Since(p.refusedAt) < readAgainAfter {
		return
	}
	a, err := p.ready.get(ctx, q.id, servicePath, answerLimit)
	switch {
	case err != nil:
		s.fail(ctx, err, q.id)
	case a.status == http.StatusOK:
		p.reads = true
		s.position = servicePosition(a.body)
	case a.status >= http.StatusInternalServerError:
		s.result = Failing
		s.detail = fmt.Sprintf("a read from its etcd is %d %s", a.status, http.StatusText(a.status))
	case a.status == http.StatusUnauthorized, a.status == http.StatusForbidden:
		p.refusedFor = q.id
		p.refusedAt = time.Now()
		s.unlocated = "the user of --cert may not get the Service default/kubernetes"
	}
}

func servicePosition(body []byte) position {
	var service struct {
		Metadata struct {
			UID               string
			CreationTimestamp time.Time
		}
	}
	if json.Unmarshal(body, &service) != nil {
		return position{}
	}
	m := service.Metadata
	return position{cluster: fmt.Sprintf("%.36s", m.UID), seniority: -m.CreationTimestamp.Unix()}
}

// locateEtcd adds a ready member's position. It always does so on a new connection of the probes,
// because the member may have restarted with other data.
func (p *prober) locateEtcd(ctx context.Context, q question, s *sighting) {
	first := p.locatedOn != p.ready.opened
	if !first && (!q.locate || p.unlocatable) {
		return
	}
	timeout := locateTimeout
	if !first {
		timeout = suspectAfter + 2*p.ready.rtt // the member must not look stuck because of this
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := p.etcd.position(ctx, q.id)
	end, _ := ctx.Deadline()
	late := !time.Now().Before(end.Add(-tick)) // etcd's refusal may overtake the own timer
	switch {
	case err == nil:
		s.position = found
		s.position.floor = q.floor
	case !first:
		return // the last position stands
	case late:
		p.etcd.close()
		s.result, s.detail = Failing, "/readyz is 200, but its client port does not answer"
		return
	default:
		p.etcd.close()
		s.unlocated = fmt.Sprintf("its client port: %.200s", status.Convert(err).Message())
	}
	p.locatedOn = p.ready.opened
	p.unlocatable = err != nil
}
