package connect

import (
	"crypto/tls"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Packets are TCP's counts of what one end of a connection has sent.
type Packets struct {
	Repeated   uint32
	Duplicates uint32 // the repeated ones that the other end had received already
	InFlight   uint32
}

// PacketsOf returns the counts of a connection, or zeros if TCP cannot say.
func PacketsOf(conn net.Conn) (sent Packets) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return sent
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return sent
	}
	_ = raw.Control(func(fd uintptr) { // it fails if the connection is closed
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			sent = Packets{info.Total_retrans, info.Dsack_dups, info.Unacked}
		}
	})
	return sent
}
