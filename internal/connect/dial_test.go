package connect

import (
	"context"
	"net"
	"syscall"
	"testing"
	"time"
)

// A listener whose queue is full drops each SYN, as a partition does. The kernel would try again after
// 1, 3 and 7 seconds.
func TestDialDoesNotWaitForTheKernel(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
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
	defer queued.Close()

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
