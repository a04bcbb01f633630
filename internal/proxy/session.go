package proxy

import (
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// drainTimeout is how long a side that takes no more bytes may take to deliver its own.
const drainTimeout = 5 * time.Second

// session is a client's connection and the one to its upstream.
type session struct {
	client, upstream *net.TCPConn
	addr             string

	ended   atomic.Int32 // directions that have no more bytes
	broken  atomic.Bool  // some bytes could not be delivered
	running atomic.Int32 // goroutines
}

func (s *session) reset() {
	reset(s.client)
	reset(s.upstream)
}

func (s *session) close() {
	if s.broken.Load() {
		s.reset()
		return
	}
	_ = s.client.Close() // the kernel delivers what is unsent
	_ = s.upstream.Close()
}

// pump copies one direction. Both sockets are closed when both directions have returned.
func (s *session) pump(dst, src *net.TCPConn, pool *carriers, count func(int)) {
	to, errTo := dst.SyscallConn()
	from, errFrom := src.SyscallConn()
	if errTo != nil || errFrom != nil {
		s.reset()
		return
	}
	readErr, writeErr := pool.copy(to, from, count)
	switch {
	case writeErr != nil:
		// dst may have sent an answer before it closed. The other direction delivers that.
		s.broken.Store(true)
		if s.ended.Add(1) == 2 || src.SetWriteDeadline(time.Now().Add(drainTimeout)) != nil {
			s.reset()
		}
	case readErr != io.EOF:
		s.reset()
	case s.broken.Load():
		s.reset() // the failed write has consumed the error that this read would have got
	default:
		_ = dst.CloseWrite() // if dst is gone, the other direction notices it
		if s.ended.Add(1) < 2 {
			awaitGone(from)
		}
		s.close()
	}
}

// awaitGone returns when a socket that has ended its stream is reset, times out or is closed.
// Otherwise a half-closed session would live for as long as its other side is silent.
func awaitGone(c syscall.RawConn) {
	_ = c.Read(func(fd uintptr) bool { // an error means that it is closed
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		return err != nil || info.State == unix.BPF_TCP_CLOSE
	})
}

// quiet is the time since a byte last came from either side.
func (s *session) quiet() time.Duration {
	client, errClient := tcpInfo(s.client)
	upstream, errServer := tcpInfo(s.upstream)
	if errClient != nil || errServer != nil || client.Notsent_bytes+upstream.Notsent_bytes > 0 {
		return 0
	}
	return time.Duration(min(client.Last_data_recv, upstream.Last_data_recv)) * time.Millisecond
}
