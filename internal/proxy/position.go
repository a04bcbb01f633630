package proxy

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/status"
)

const (
	// locateInterval is the time between two questions for the position of a server.
	locateInterval = 10 * time.Second
	// locateTimeout ends the first of these questions on a connection.
	locateTimeout = 3 * time.Second
	// refusedInterval spaces the questions that a server refuses, because it logs each.
	refusedInterval = time.Minute
	// locateTries is how often a server that has shown its position before is asked after a restart,
	// before it gets clients without one.
	locateTries = 3
)

// locator is what a prober knows of its questions for the position.
type locator struct {
	askedOn  int       // the connection of the probes on which that has come to a result
	worked   bool      // once
	failures int       // in a row
	retryAt  time.Time // after a refusal
}

// locate adds a ready server's position. It always does so on a new connection of the probes,
// because the server may have restarted with other data.
func (p *prober) locate(ctx context.Context, q question, s *sighting,
	ask func(context.Context, identity) (position, error)) {
	l := &p.locator
	first := l.askedOn != p.ready.opened
	if !first && (!q.locate || time.Now().Before(l.retryAt)) {
		return
	}
	timeout := locateTimeout
	if !first {
		timeout = suspectAfter + 4*p.ready.rtt // the server must not look stuck because of this
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := ask(ctx, q.id)
	if err == nil {
		s.position = found
		s.position.floor = q.floor
		s.position.restarted = first
		*l = locator{askedOn: p.ready.opened, worked: true}
		return
	}
	if !first {
		if !l.worked {
			l.retryAt = time.Now().Add(refusedInterval)
		}
		return // the last position stands
	}
	p.etcd.close()
	why := fmt.Sprintf("%.200s", status.Convert(err).Message())
	if l.failures++; l.worked && l.failures < locateTries {
		s.result, s.detail = Failing, "/readyz is 200, but its cluster is not known yet: "+why
		return
	}
	s.unlocated = why
	*l = locator{askedOn: p.ready.opened, retryAt: time.Now().Add(refusedInterval)}
}
