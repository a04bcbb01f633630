package linkproxy

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
)

// Listener remembers the connections that it accepts, so that they can be broken.
type Listener struct {
	net.Listener

	mu     sync.Mutex
	conns  map[*Conn]struct{}
	closed bool
}

// NewListener takes l over.
func NewListener(l net.Listener) *Listener {
	return &Listener{Listener: l, conns: map[*Conn]struct{}{}}
}

// Accept returns a [*Conn].
func (l *Listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.Adopt(c)
}

// Adopt makes c end with the accepted connections. After Close it closes c and fails.
func (l *Listener) Adopt(c net.Conn) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, errors.Join(net.ErrClosed, c.Close())
	}
	conn := &Conn{Conn: c, owner: l}
	l.conns[conn] = struct{}{}
	return conn, nil
}

// From returns the open connection whose other end is at addr, or nil.
func (l *Listener) From(addr net.Addr) *Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		if c.RemoteAddr().String() == addr.String() {
			return c
		}
	}
	return nil
}

// Refuse stops listening and ends every open connection, as the death of a server does.
func (l *Listener) Refuse() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Listener.Close()
	for c := range l.conns {
		c.Conn.Close()
	}
	clear(l.conns)
}

// Close is Refuse, and no connection is adopted afterwards.
func (l *Listener) Close() error {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.Refuse()
	return nil
}

// Conn is a connection of a Listener.
type Conn struct {
	net.Conn
	owner *Listener
	torn  atomic.Bool
}

var errTorn = errors.New("the connection was torn")

// Tear lets half of the next write pass and then ends the connection.
func (c *Conn) Tear() { c.torn.Store(true) }

func (c *Conn) Write(b []byte) (int, error) {
	if !c.torn.Load() {
		return c.Conn.Write(b)
	}
	n, err := c.Conn.Write(b[:len(b)/2])
	return n, errors.Join(errTorn, err, c.Close())
}

// Close ends the connection.
func (c *Conn) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.conns, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}
