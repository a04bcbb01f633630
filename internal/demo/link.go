package demo

import (
	"context"
	"io"
	"net"
	"sync"
)

// link carries what the sites send to each other. While it is locked, all traffic stalls, even the
// opening and closing of connections, and nothing is lost. That is how TCP sees a cut.
type link struct{ sync.RWMutex }

// forward leads from one address to another one, until ctx ends.
func (l *link) forward(ctx context.Context, from, to string) error {
	listener, err := net.Listen("tcp", from)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go l.carry(conn, to)
		}
	}()
	return nil
}

func (l *link) carry(near net.Conn, to string) {
	l.RLock()
	far, err := net.Dial("tcp", to)
	l.RUnlock()
	if err != nil {
		near.Close()
		return
	}
	ended := make(chan struct{}, 2)
	pass := func(to, from net.Conn) {
		io.Copy(gate{to, l}, from) // the connection is closed with or without an error
		ended <- struct{}{}
	}
	go pass(far, near)
	go pass(near, far)
	<-ended
	l.RLock()
	defer l.RUnlock()
	near.Close()
	far.Close()
}

// gate is the end of the link at which a site receives.
type gate struct {
	net.Conn
	link *link
}

func (g gate) Write(b []byte) (int, error) {
	g.link.RLock()
	defer g.link.RUnlock()
	return g.Conn.Write(b)
}
