package linkproxy

import (
	"errors"
	"io"
	"net"
	"testing"
)

// The first bytes of the limited way arrive, and nothing after them.
func TestEndAfter(t *testing.T) {
	got := make(chan string, 1)
	_, k := link(t, listen(t, func(c *net.TCPConn) {
		b := make([]byte, len("request"))
		n, _ := io.ReadFull(c, b) // a request that was cut is shorter
		got <- string(b[:n])
		if n == len(b) {
			io.WriteString(c, "reply")
		}
	}))
	for _, c := range []struct {
		after          int
		way            Way
		request, reply string
		passed         int
	}{
		{0, Request, "", "", 0},
		{3, Request, "req", "", 3},
		{7, Request, "request", "reply", 7},
		{2, Reply, "request", "re", 2},
		{Never, Reply, "request", "reply", 5},
	} {
		k.EndAfter(c.after, c.way)
		conn := dial(t, k.Addr())
		say(t, conn, "request")
		reply, _ := io.ReadAll(conn) // it ends with a FIN or a RST
		if request := <-got; request != c.request || string(reply) != c.reply || k.Passed() != c.passed {
			t.Errorf("%+v: request %q, reply %q, passed %d", c, request, reply, k.Passed())
		}
	}
}

func TestListener(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := NewListener(inner)
	connect := func() *net.TCPConn {
		c := dial(t, l.Addr().String())
		if _, err := l.Accept(); err != nil {
			t.Fatal(err)
		}
		return c
	}
	torn, other := connect(), connect()

	server := l.From(torn.LocalAddr())
	server.Tear()
	if _, err := io.WriteString(server, "half"); !errors.Is(err, errTorn) {
		t.Errorf("a torn write: %v", err)
	}
	if b, err := io.ReadAll(torn); string(b) != "ha" || err != nil || l.From(torn.LocalAddr()) != nil {
		t.Errorf("a torn connection gives %q, %v, or is still known", b, err)
	}

	l.Refuse()
	if b, err := io.ReadAll(other); len(b) > 0 || err != nil {
		t.Errorf("after Refuse a connection gives %q, %v", b, err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Refuse: %v", err)
	}

	l.Close()
	near, far := net.Pipe()
	if _, err := l.Adopt(near); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Adopt after Close: %v", err)
	}
	if _, err := far.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the connection that came too late is open: %v", err)
	}
}
