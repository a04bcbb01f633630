package connect

import (
	"context"
	"net"
	"syscall"
	"testing"
	"time"
)

// fullListener drops each SYN, as a partition does, because its queue is full.
func fullListener(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	raw, err := l.(*net.TCPListener).SyscallConn()
	if err == nil {
		var shortened error
		if err = raw.Control(func(fd uintptr) { shortened = syscall.Listen(int(fd), 0) }); err == nil {
			err = shortened
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	queued, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { queued.Close() })
	return l
}

func TestDialTimesOutWithItsContext(t *testing.T) {
	l := fullListener(t)
	for range 200 { // the timers of the socket and of the context fire in either order
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		_, err := Dial(ctx, l.Addr().String())
		ended := ctx.Err()
		cancel()
		if err == nil || ended == nil {
			t.Fatalf("Dial returns %v, and the error of its context is %v", err, ended)
		}
	}
}

// The kernel would try again after 1, 3 and 7 seconds.
func TestDialDoesNotWaitForTheKernel(t *testing.T) {
	l := fullListener(t)
	attempts := make(chan struct{}, 100)
	counting := &net.Dialer{Control: func(string, string, syscall.RawConn) error {
		attempts <- struct{}{}
		return nil
	}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go func() {
		<-attempts
		<-attempts // without a second attempt the queue stays full
		if conn, err := l.Accept(); err == nil {
			conn.Close()
		}
	}()
	conn, err := dial(ctx, counting, l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
