package proxy

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/status"
)

const (
	// clusterReadInterval is the time between two reads of an upstream's cluster info.
	clusterReadInterval = 10 * time.Second
	// clusterReadTimeout ends the first of these reads on a connection.
	clusterReadTimeout = 3 * time.Second
	// refusedInterval spaces the reads that an upstream refuses, because it logs each.
	refusedInterval = time.Minute
	// clusterReadTries is how often the cluster info is read after a restart of an upstream that has
	// shown it before. Then the upstream gets clients without it.
	clusterReadTries = 3
)

// clusterReader is what a prober remembers of its reads of the cluster info.
type clusterReader struct {
	// connection is the number of the probe connection on which a read has come to a result. On any
	// other one the info has to be read again.
	connection int
	worked     bool      // a read has succeeded, so a failure is worth another try
	failures   int       // in a row
	retryAt    time.Time // after a refusal
}

// readCluster adds the cluster info of a ready upstream to a result. It always does so on a new
// probe connection, because the upstream may have restarted with other data.
func (p *prober) readCluster(ctx context.Context, req probeRequest, r *probeResult,
	read func(context.Context, identity) (clusterInfo, error)) {
	c := &p.clusterReader
	first := c.connection != p.ready.opened
	if !first && (!req.readCluster || time.Now().Before(c.retryAt)) {
		return
	}
	timeout := clusterReadTimeout
	if !first {
		timeout = suspectAfter + 4*p.ready.rtt // the upstream must not look stuck because of this
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := read(ctx, req.id)
	if err == nil {
		r.clusterInfo = found
		r.clusterInfo.minRevision = req.minRevision
		r.clusterInfo.restarted = first
		*c = clusterReader{connection: p.ready.opened, worked: true}
		return
	}
	if !first {
		if !c.worked {
			c.retryAt = time.Now().Add(refusedInterval)
		}
		return // the last cluster info stands
	}
	p.etcd.close()
	why := fmt.Sprintf("%.200s", status.Convert(err).Message())
	c.failures++
	if c.worked && c.failures < clusterReadTries {
		r.state = Failing
		r.detail = "/readyz is 200, but its cluster is not known yet: " + why
		return
	}
	r.clusterError = why
	*c = clusterReader{connection: p.ready.opened, retryAt: time.Now().Add(refusedInterval)}
}
