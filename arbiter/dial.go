package arbiter

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"twok/internal/connect"
)

// ErrPending is in the chain of an ErrUnavailable if the call ended while it waited for something
// that it needs first: addresses, credentials or a login. That work goes on for a later call.
var ErrPending = errors.New("a later call will use the response")

const (
	// lookupTimeout is how long Dial waits for a lookup before it uses the last good addresses.
	lookupTimeout = 100 * time.Millisecond
	// nextAddressAfter is how long an address may be silent before the next one is tried, too.
	nextAddressAfter = 100 * time.Millisecond
)

// Dial makes a TCP connection to host:port for a store. A failover must not depend on a name
// server, which may stand at the lost site:
//
//   - A lookup runs in the background and outlives ctx. If its answer is late, or an error, the
//     last good addresses are used. Addresses that a lookup has replaced are not used again.
//   - Each address is tried, without waiting for the earlier ones to fail. One connection is kept.
//   - An address that did not connect, or that took a request and never answered, is tried last
//     from then on.
//
// Nothing is sent, so a swap is not repeated (P1).
func Dial(ctx context.Context, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	n := named(host)
	if n == nil {
		return connect.Dial(ctx, address)
	}
	l := n.lookUp()
	select {
	case <-l.done:
	case <-time.After(lookupTimeout - time.Since(l.began)):
	case <-ctx.Done():
	}
	return n.connect(ctx, l, port)
}

// attempt is how the connection to one address ended.
type attempt struct {
	addr string
	conn net.Conn
	err  error
}

// connect tries the addresses that are known, and those that l brings meanwhile.
func (n *name) connect(ctx context.Context, l *lookup, port string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	attempts := make(chan attempt)
	try := func(addr string) {
		conn, err := connect.Dial(ctx, net.JoinHostPort(addr, port))
		select {
		case attempts <- attempt{addr, conn, err}:
		case <-ctx.Done():
			if err == nil {
				conn.Close() // another address won, and nothing was sent here
			}
		}
	}
	answer := l.done
	if l.ended() {
		answer = nil
	}
	var tried []string
	var errs []error
	for ctx.Err() == nil {
		var silent <-chan time.Time
		if addr := n.next(tried); addr != "" {
			tried = append(tried, addr)
			silent = time.After(nextAddressAfter)
			go try(addr)
		} else if len(errs) == len(tried) && answer == nil {
			break
		}
		select {
		case a := <-attempts:
			if a.err == nil {
				n.demote(tried[:slices.Index(tried, a.addr)]...)
				return &watchedConn{Conn: a.conn, name: n, addr: a.addr}, nil
			}
			errs = append(errs, a.err)
		case <-answer:
			answer = nil
		case <-silent:
		case <-ctx.Done():
		}
	}
	n.demote(tried...)
	return nil, n.failure(l, tried, errs, ctx.Err())
}

// failure says why there is no connection. end is the error of the call's context.
func (n *name) failure(l *lookup, tried []string, errs []error, end error) error {
	if len(errs) < len(tried) {
		errs = append(errs, fmt.Errorf("no answer from %s at %v", n.host, tried))
	}
	switch {
	case !l.ended() && len(tried) == 0:
		errs = append(errs, fmt.Errorf("no name server has answered for %s yet (%w); "+
			"check those in /etc/resolv.conf", n.host, ErrPending))
	case !l.ended():
		errs = append(errs, fmt.Errorf("no name server has answered for %s, "+
			"so its last good addresses were tried", n.host))
	case l.err != nil:
		errs = append(errs, l.err)
	}
	if end != nil {
		errs = append(errs, end)
	}
	err := errs[0]
	for _, e := range errs[1:] { // not errors.Join, because a message is one line
		err = fmt.Errorf("%w; %w", err, e)
	}
	return err
}

// watchedConn demotes its address if it is closed after a request without one byte of an answer.
type watchedConn struct {
	net.Conn
	name            *name
	addr            string
	asked, answered atomic.Bool
}

func (c *watchedConn) Write(b []byte) (int, error) {
	c.asked.Store(true)
	return c.Conn.Write(b)
}

func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.answered.Store(true)
	}
	return n, err
}

func (c *watchedConn) Close() error {
	if c.asked.Swap(false) && !c.answered.Load() {
		c.name.demote(c.addr)
	}
	return c.Conn.Close()
}
