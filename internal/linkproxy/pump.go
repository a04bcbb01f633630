package linkproxy

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// direction is all that one site sends to another, over every link.
type direction struct {
	mu      sync.Mutex
	cut     bool
	changed chan struct{}      // closed and replaced when cut or active changed
	active  map[*pump]struct{} // pumps in a Write
	bytes   atomic.Uint64
}

func (d *direction) signal() {
	close(d.changed)
	d.changed = make(chan struct{})
}

// past makes a Write return at once with what it got rid of so far.
var past = time.Unix(1, 0)

func (d *direction) cutNow() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.cut {
		d.cut = true
		d.signal()
	}
	for p := range d.active {
		p.dst.SetWriteDeadline(past)
	}
	for d.cut && len(d.active) > 0 {
		ch := d.changed
		d.mu.Unlock()
		<-ch
		d.mu.Lock()
	}
}

func (d *direction) heal() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cut {
		d.cut = false
		d.signal()
	}
}

// wait returns nil once the direction is open.
func (d *direction) wait(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.waitLocked(ctx)
}

func (d *direction) waitLocked(ctx context.Context) error {
	for d.cut {
		ch := d.changed
		d.mu.Unlock()
		select {
		case <-ch:
		case <-ctx.Done():
		}
		d.mu.Lock()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// pass runs act while the direction is open and keeps cutNow waiting for it.
func (d *direction) pass(ctx context.Context, act func()) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.waitLocked(ctx); err != nil {
		return err
	}
	act()
	return nil
}

// pump carries one direction of one connection through a buffer of 32 KiB.
type pump struct {
	src, dst   *net.TCPConn
	d, reverse *direction
	limit      *limit // nil: none
}

func (p *pump) run(ctx context.Context) {
	buf := make([]byte, 32<<10)
	for passed := 0; ; {
		n, err := p.src.Read(buf)
		allowed := p.limit.allow(passed, n)
		passed += allowed
		if werr := p.write(ctx, buf[:allowed]); werr != nil {
			// The receiver is gone: that news travels the other way.
			p.reverse.pass(ctx, func() { reset(p.src) })
			return
		}
		if allowed < n {
			p.d.pass(ctx, func() { p.dst.Close(); p.src.Close() })
			return
		}
		if errors.Is(err, io.EOF) {
			p.d.pass(ctx, func() { p.dst.CloseWrite() })
			return
		}
		if err != nil {
			p.d.pass(ctx, func() { reset(p.dst) })
			return
		}
	}
}

func (p *pump) write(ctx context.Context, b []byte) error {
	for len(b) > 0 {
		p.d.mu.Lock()
		if err := p.d.waitLocked(ctx); err != nil {
			p.d.mu.Unlock()
			return err
		}
		// Under the lock: a cut comes before this, or sees p in active.
		p.dst.SetWriteDeadline(time.Time{})
		p.d.active[p] = struct{}{}
		p.d.mu.Unlock()

		n, err := p.dst.Write(b)
		b = b[n:]
		p.d.bytes.Add(uint64(n))

		p.d.mu.Lock()
		delete(p.d.active, p)
		if p.d.cut {
			p.d.signal()
		}
		p.d.mu.Unlock()
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
	return nil
}
