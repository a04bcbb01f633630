package demo

import (
	"context"
	"io"
	"net"
	"sync"
)

// way carries what is sent to one site. While it is locked, that traffic stalls, even the opening
// and closing of connections, and nothing is lost. That is how TCP sees a cut.
type way struct{ sync.RWMutex }

// pass calls f when the way is open.
func (w *way) pass(f func()) {
	w.RLock()
	defer w.RUnlock()
	f()
}

// link is the way to a site and the way back.
type link struct{ there, back *way }

// forward leads from one address to another one, until ctx ends.
func (l link) forward(ctx context.Context, from, to string) error {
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

func (l link) carry(near net.Conn, to string) {
	var far net.Conn
	var err error
	l.there.pass(func() { far, err = net.Dial("tcp", to) })
	if err != nil {
		l.back.pass(func() { near.Close() })
		return
	}
	go gate{far, l.there}.fill(near)
	gate{near, l.back}.fill(far)
}

// gate is the end of a way, at which a site receives.
type gate struct {
	to  net.Conn
	way *way
}

// fill passes on what a connection sends, and then its end.
func (g gate) fill(from net.Conn) {
	io.Copy(g, from) // the connection is closed with or without an error
	g.way.pass(func() { g.to.Close() })
}

func (g gate) Write(b []byte) (n int, err error) {
	g.way.pass(func() { n, err = g.to.Write(b) })
	return n, err
}
