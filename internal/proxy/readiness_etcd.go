package proxy

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"

	etcdapi "twok/internal/etcd/api"
)

// checkWithoutReadyz probes an etcd that answers /readyz with 404. A peer port does so too, and
// that of etcd 3.5 even answers gRPC, so each connection first asks for a peer route.
func (p *prober) checkWithoutReadyz(ctx context.Context, id identity, r *probeResult) {
	if p.noPeerPortAt != p.ready.opened {
		a, err := p.ready.get(ctx, id, "/raft/probing", responseLimit)
		if err != nil {
			r.fail(ctx, err, id)
			return
		}
		if a.status == http.StatusOK && bytes.Contains(a.body, []byte(`"OK":`)) {
			r.state = Wrong
			r.detail = "this is etcd's peer port; clients reach it on its client port (--listen-client-urls)"
			return
		}
		p.noPeerPortAt = p.ready.opened
	}
	r.state, r.detail = p.etcd.readiness(ctx, id)
}

// readiness makes the checks of /readyz by gRPC, for a member that lacks the route: etcd 3.5 with
// --enable-v2. Its /health would not do, because that appends to the log, passes on a learner, and
// fails on a slow member after a second. It returns no state if the time ran out.
func (e *etcdClient) readiness(ctx context.Context, id identity) (HealthState, string) {
	const noRoute = "it has no /readyz, as with --enable-v2, and "
	if err := e.open(id); err != nil {
		return explainError(err, id)
	}
	var wg sync.WaitGroup
	var corrupt bool
	if !e.denied {
		wg.Go(func() { corrupt = e.showsCorruption(ctx) })
	}
	_, err := pb.NewKVClient(e.conn).Range(ctx,
		&pb.RangeRequest{Key: []byte("/twok"), CountOnly: true})
	wg.Wait()
	why := fmt.Sprintf("%.200s", status.Convert(err).Message())
	switch {
	case corrupt:
		return Failing, noRoute + "has a CORRUPT alarm"
	// etcd checks the permission for a linearizable read only after the quorum has confirmed it.
	case err == nil || etcdapi.Denied(err):
		return Ready, ""
	case strings.HasPrefix(why, "etcdserver: "):
		return Failing, noRoute + "a linearizable read fails: " + why
	}
	e.close() // or gRPC would wait out its back-off before it connects again
	if ctx.Err() != nil {
		return "", ""
	}
	return Wrong, noRoute + e.addr + " does not answer gRPC (" + why + "); " +
		"use a port of --listen-client-urls"
}

// showsCorruption is false without a status. etcd's authentication may refuse that, and the read
// beside it reports any other failure.
func (e *etcdClient) showsCorruption(ctx context.Context) bool {
	st, err := pb.NewMaintenanceClient(e.conn).Status(ctx, &pb.StatusRequest{})
	return err == nil && slices.ContainsFunc(st.Errors,
		func(alarm string) bool { return strings.Contains(alarm, pb.AlarmType_CORRUPT.String()) })
}
