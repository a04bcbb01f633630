package connect

import (
	"context"
	"net"
	"time"
)

// Timeout bounds a connection with its TLS handshake. That is three round trips, and room for lost
// packets.
const Timeout = 4 * time.Second

// redialAfter is the time until a new attempt to connect. The kernel repeats a SYN only after 1, 3
// and 7 seconds, so a new attempt is sooner, after a lost packet as after a partition. Beyond
// Timeout the kernel's own pace is enough.
const redialAfter = 300 * time.Millisecond

// Dial makes a TCP connection to host:port. While no attempt has ended, it begins another one every
// 300 ms. The first that ends decides. If Dial fails at the deadline of ctx, then ctx has ended, so
// a caller can tell a timeout from a refusal by ctx.Err.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	return dial(ctx, &net.Dialer{}, address)
}

func dial(ctx context.Context, d *net.Dialer, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type attempt struct {
		conn net.Conn
		err  error
	}
	first := make(chan attempt)
	decided := make(chan struct{})
	defer close(decided)
	try := func() {
		conn, err := d.DialContext(ctx, "tcp", address)
		select {
		case first <- attempt{conn, err}:
		case <-decided:
			if err == nil {
				conn.Close() // nothing was sent here
			}
		}
	}
	for n := 1; ; n++ {
		go try()
		var again <-chan time.Time
		if n < int(Timeout/redialAfter) {
			again = time.After(redialAfter)
		}
		select {
		case a := <-first:
			if deadline, ok := ctx.Deadline(); ok && a.err != nil && !time.Now().Before(deadline) {
				<-ctx.Done() // the socket has a timer of its own, which often fires first
			}
			return a.conn, a.err
		case <-again:
		}
	}
}
