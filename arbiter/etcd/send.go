package etcd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"

	"twok/arbiter"
)

// kvRequest makes one request over the connection that it is given.
type kvRequest func(context.Context, pb.KVClient) error

// send makes one call (R1): the request goes to the first endpoint that is
// reached and does not say that it cannot serve.
func (r *Register) send(ctx context.Context, o op, request kvRequest) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	ctx = clientv3.WithRequireLeader(ctx)
	r.mu.Lock()
	first := r.first
	r.mu.Unlock()
	n := len(r.cfg.Endpoints)
	r.lookAhead(first)
	class, nowhere := error(nil), []error{}
	for i := range n {
		endpoint := (first + i) % n
		if err := ctx.Err(); err != nil {
			class = arbiter.ErrUnavailable
			nowhere = append(nowhere, fmt.Errorf("nothing was sent: %w", err))
			break
		}
		v, err := r.sendTo(ctx, r.cfg.Endpoints[endpoint], n-i, o, request)
		if err == nil {
			r.prefer(endpoint)
			return nil
		}
		abandoned := errors.Is(ctx.Err(), context.Canceled) // that says nothing of the endpoint
		if !abandoned {
			r.spares.Drop()
		}
		if n > 1 {
			err = fmt.Errorf("%s: %w", r.cfg.Endpoints[endpoint], err)
		}
		if v.remedy != "" {
			err = fmt.Errorf("%w; %s", err, v.remedy)
		}
		if !v.elsewhere {
			// The next call begins elsewhere if this one got no answer that settles it.
			if !abandoned && (v.class == arbiter.ErrUnknown || v.class == arbiter.ErrUnavailable) {
				r.prefer((endpoint + 1) % n)
			}
			return fmt.Errorf("%w: %w", v.class, err)
		}
		nowhere = append(nowhere, err)
		if class == nil || v.class == arbiter.ErrUnavailable { // preferred, because it may end by itself
			class = v.class
		}
	}
	return fmt.Errorf("%w: %w", class, joined(nowhere))
}

// lookAhead has the names of the other endpoints looked up. They are needed when the first one is
// lost, and a name server may be lost with it.
func (r *Register) lookAhead(first int) {
	for i, endpoint := range r.cfg.Endpoints {
		if host, _, err := net.SplitHostPort(endpoint); err == nil && i != first {
			arbiter.LookAhead(host)
		}
	}
}

// joined is several errors in one line.
func joined(errs []error) error {
	err := errs[0]
	for _, e := range errs[1:] {
		err = fmt.Errorf("%w. %w", err, e)
	}
	return err
}

func (r *Register) prefer(endpoint int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.first = endpoint
}

// sendTo makes the request at one endpoint, over a connection of its own. Connecting and logging in
// may take 1/shares of the time that is left, so that the other endpoints can still be tried.
func (r *Register) sendTo(ctx context.Context, endpoint string, shares int, o op,
	request kvRequest) (result, error) {
	early, cancel := ctx, context.CancelFunc(func() {})
	if end, ok := ctx.Deadline(); ok && shares > 1 {
		early, cancel = context.WithTimeout(ctx, time.Until(end)/time.Duration(shares))
	}
	defer cancel()
	c, ok := r.spares.Take(ctx, endpoint, func(ctx context.Context) (*session, error) {
		c, _, err := r.open(ctx, endpoint)
		return c, err
	})
	if !ok {
		var v result
		var err error
		c, v, err = r.open(early, endpoint)
		if err != nil {
			return v, err
		}
	}
	defer c.end()
	kv := pb.NewKVClient(c.ActiveConnection())
	for again := false; ; again = true {
		token, v, err := r.login(early, c)
		if err != nil {
			return v, fmt.Errorf("log in: %w", err)
		}
		rctx := ctx
		if token != "" {
			rctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token)
		}
		c.watcher.sent.Store(false)
		err = request(rctx, kv)
		switch {
		case err == nil:
			return result{}, nil
		case token != "" && outdated(err):
			r.forget(token)
			if !again {
				continue
			}
		}
		return classify(o, c.watcher.sent.Load(), err), cause(ctx, err)
	}
}

// open connects to one endpoint, and sends no request.
func (r *Register) open(ctx context.Context, endpoint string) (*session, result, error) {
	tcp, err := arbiter.Dial(ctx, endpoint)
	if err != nil {
		return nil, unsent(err.Error()), fmt.Errorf("no connection: %w", err)
	}
	unused := make(chan net.Conn, 1)
	unused <- tcp
	defer func() {
		select {
		case tcp := <-unused:
			tcp.Close()
		default:
		}
	}()
	c := &session{}
	c.Client, err = r.client(endpoint, unused, &c.watcher)
	if err != nil {
		return nil, result{class: arbiter.ErrMisconfigured}, err
	}
	if !connected(ctx, c.ActiveConnection()) {
		c.end()
		return nil, tryElsewhere(""), fmt.Errorf("no connection: %w", ctx.Err())
	}
	return c, result{}, nil
}

// client makes a client of one endpoint, which takes its first connection from the channel.
func (r *Register) client(endpoint string, first <-chan net.Conn,
	w *watcher) (*clientv3.Client, error) {
	scheme, secure := "http://", r.cfg.TLS.Clone()
	if secure != nil {
		scheme = "https://"
		if r.cfg.Roots != nil {
			secure.RootCAs = r.cfg.Roots()
		}
	}
	return clientv3.New(clientv3.Config{
		Endpoints:       []string{scheme + endpoint},
		TLS:             secure,
		Logger:          zap.NewNop(),
		MaxUnaryRetries: 1, // attempts, not retries: 1 is none (R1)
		DialOptions: []grpc.DialOption{
			grpc.WithStatsHandler(w),
			grpc.WithDisableRetry(),
			grpc.WithNoProxy(), // a proxy from the environment may resend
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				select {
				case tcp := <-first:
					return tcp, nil
				default:
					return arbiter.Dial(ctx, addr)
				}
			}),
		},
	})
}

// connected waits until a connection was made or was refused; false if ctx ended before.
func connected(ctx context.Context, conn *grpc.ClientConn) bool {
	for conn.Connect(); ; {
		s := conn.GetState()
		if s == connectivity.Ready || s == connectivity.TransientFailure {
			return true // after a failure the request's error gives the cause
		}
		if !conn.WaitForStateChange(ctx, s) {
			return false
		}
	}
}

// watcher notices that a request of the register was given to a connection (R4).
type watcher struct{ sent atomic.Bool }

func (w *watcher) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (w *watcher) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (w *watcher) HandleConn(context.Context, stats.ConnStats)                       {}

func (w *watcher) HandleRPC(_ context.Context, s stats.RPCStats) {
	if h, ok := s.(*stats.OutHeader); ok && h.Client {
		w.sent.Store(true)
	}
}
