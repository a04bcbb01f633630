package proxy

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"twok/internal/connect"
)

// deadAfter is how long the other end may acknowledge nothing, on an idle or a busy connection.
const deadAfter = 30 * time.Second

// dial connects to an IP address with its port.
func dial(ctx context.Context, addr string) (*net.TCPConn, error) {
	return watched((&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", addr))
}

// dialProbe repeats a lost SYN sooner than the kernel, whose second of silence would pass for a
// lost machine. Clients do without, because their limit leaves each only two descriptors.
func dialProbe(ctx context.Context, addr string) (*net.TCPConn, error) {
	return watched(connect.Dial(ctx, addr))
}

func watched(c net.Conn, err error) (*net.TCPConn, error) {
	if err != nil {
		return nil, err
	}
	tcp := c.(*net.TCPConn)
	if err := watchPeer(tcp); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return tcp, nil
}

// watchPeer makes the kernel end a connection whose other end is gone. Keepalive covers an idle
// connection, and TCP_USER_TIMEOUT one with data under way.
func watchPeer(c *net.TCPConn) error {
	err := c.SetKeepAliveConfig(net.KeepAliveConfig{
		Enable: true, Idle: deadAfter / 3, Interval: deadAfter / 6, Count: 4,
	})
	return errors.Join(err, control(c, func(fd int) error {
		ms := int(deadAfter.Milliseconds())
		return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, ms)
	}))
}

func control(c *net.TCPConn, f func(fd int) error) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var inner error
	err = raw.Control(func(fd uintptr) { inner = f(int(fd)) })
	return errors.Join(err, inner)
}

// tcpInfo is what the kernel knows about a connection. It fails if that is closed.
func tcpInfo(c *net.TCPConn) (info *unix.TCPInfo, err error) {
	err = control(c, func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	return info, err
}

// distanceOf takes the shortest round trip that the kernel has seen, beginning with that of the
// connect. Unlike a time taken by this process, load does not change it.
func distanceOf(c *net.TCPConn) distance {
	info, err := tcpInfo(c)
	if err != nil {
		return distance{}
	}
	here := c.LocalAddr().(*net.TCPAddr).IP
	there := c.RemoteAddr().(*net.TCPAddr).IP
	return distance{
		measured: true, local: there.IsLoopback() || there.Equal(here),
		rtt: time.Duration(min(info.Min_rtt, info.Rtt)) * time.Microsecond,
	}
}

// reset closes a connection so that the other end sees an error and not the end of a stream.
// Unsent data are dropped, so they do not arrive after a partition has healed.
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0) // fails only if it is closed already
	_ = c.Close()
}

// outOfResources says whether an error means that this machine lacks descriptors or memory.
func outOfResources(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) ||
		errors.Is(err, syscall.ENOBUFS) || errors.Is(err, syscall.ENOMEM)
}

// spareDescriptor is kept for a shortage. Without a free descriptor a client could not even be
// refused, and would wait in the listener's backlog.
type spareDescriptor struct{ file *os.File }

func (s *spareDescriptor) take() {
	if s.file == nil {
		s.file, _ = os.Open("/") // if this fails, the next call tries again
	}
}

func (s *spareDescriptor) release() {
	if s.file != nil {
		_ = s.file.Close()
		s.file = nil
	}
}

// refuse resets one waiting client, and says whether there was one. The descriptor is free for a
// moment only, so that no dial takes it.
func (s *spareDescriptor) refuse(l *net.TCPListener) (refused bool) {
	raw, err := l.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0); n <= 0 {
			return
		}
		s.release()
		defer s.take()
		if c, _, err := unix.Accept4(int(fd), unix.SOCK_CLOEXEC); err == nil {
			_ = unix.SetsockoptLinger(c, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
			refused = unix.Close(c) == nil
		}
	})
	return err == nil && refused
}
