package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// responseLimit is how much of a probe's answer is read, with its header. An apiserver's list of
// all checks has about 3 KiB.
const responseLimit = 16 << 10

// probeConn is one kept HTTP/1.1 connection. It is no http.Transport, because a probe has to ask
// the kernel about its socket. One goroutine uses it; acknowledged and distanceNow are for others
// too.
type probeConn struct {
	to   HostPort
	addr string // the IP address and port of to

	tcp    atomic.Pointer[net.TCPConn]
	conn   net.Conn
	id     identity // that conn was made with
	opened int      // connections so far
	worked bool     // it has had an answer other than 400, so its protocol is right
	distance
}

type response struct {
	status   int
	body     []byte
	complete bool // body has not been cut at the limit
}

// get asks for a path. If a kept connection fails it tries a new one, because the upstream may have
// closed that while it was idle.
func (l *probeConn) get(ctx context.Context, id identity, path string, limit int64,
) (response, error) {
	if l.conn != nil && l.id == id {
		if a, err := l.exchange(ctx, path, limit); err == nil || ctx.Err() != nil {
			return a, err
		}
	}
	if err := l.connect(ctx, id); err != nil {
		return response{}, err
	}
	return l.exchange(ctx, path, limit)
}

func (l *probeConn) connect(ctx context.Context, id identity) error {
	l.close()
	tcp, err := dialProbe(ctx, l.addr)
	if err != nil {
		return err
	}
	l.opened++
	l.tcp.Store(tcp)
	l.conn = tcp
	l.id = id
	l.distance = distanceOf(tcp)
	if !l.to.TLS {
		return nil
	}
	secure := tls.Client(tcp, id.config(l.to.Host))
	err = errNoAuthority
	if !id.noRoots {
		err = secure.HandshakeContext(ctx)
	}
	l.conn = secure
	if err != nil {
		l.close()
	}
	return err
}

func (l *probeConn) exchange(ctx context.Context, path string, limit int64,
) (a response, err error) {
	tcp := l.tcp.Load()
	keep := false
	stop := context.AfterFunc(ctx, func() { reset(tcp) })
	defer func() {
		if !stop() || !keep {
			l.close()
		}
	}()
	const request = "GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: twok-proxy\r\nAccept: */*\r\n\r\n"
	if _, err := fmt.Fprintf(l.conn, request, path, l.to); err != nil {
		return a, err
	}
	limited := &io.LimitedReader{R: l.conn, N: limit}
	r := bufio.NewReaderSize(limited, 1024)
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		return a, err
	}
	// The body is not closed, because that would read the rest of it.
	body, err := io.ReadAll(resp.Body)
	if err != nil && limited.N > 0 {
		return a, err
	}
	a = response{resp.StatusCode, body, limited.N > 0}
	keep = a.complete && !resp.Close && r.Buffered() == 0
	l.worked = l.worked || a.status != http.StatusBadRequest
	if d := distanceOf(tcp); d.measured {
		l.distance = d
	}
	return a, nil
}

// distanceNow is known as soon as there is a connection, long before the first answer.
func (l *probeConn) distanceNow() distance {
	if tcp := l.tcp.Load(); tcp != nil {
		return distanceOf(tcp)
	}
	return distance{}
}

// acknowledged says whether the upstream's machine has acknowledged all that was sent, or anything
// within the last d. The kernel of an upstream does that however busy the upstream is.
func (l *probeConn) acknowledged(d time.Duration) bool {
	tcp := l.tcp.Load()
	if tcp == nil {
		return false
	}
	info, err := tcpInfo(tcp)
	return err == nil && (info.Unacked == 0 && info.Notsent_bytes == 0 ||
		int64(info.Last_ack_recv) <= d.Milliseconds())
}

func (l *probeConn) close() {
	if tcp := l.tcp.Swap(nil); tcp != nil {
		_ = tcp.Close() // nothing that matters is unsent
	}
	l.conn = nil
}
