package control

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// ErrNoAgent says that no agent listens for this data directory.
var ErrNoAgent = errors.New("no agent runs on this data directory")

func address(dir fs.FileInfo) string {
	st := dir.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("@twok-agent-%d-%d", st.Dev, st.Ino)
}

// Listen opens the socket of a data directory's agent.
func Listen(dir fs.FileInfo) (net.Listener, error) {
	l, err := net.Listen("unix", address(dir))
	return listener{l, dir}, err
}

type listener struct {
	net.Listener
	dir fs.FileInfo
}

// Accept closes the connections of strangers, because an abstract socket has no permissions.
func (l listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || checkPeer(conn, l.dir) == nil {
			return conn, err
		}
		conn.Close()
	}
}

func dial(ctx context.Context, dataDir string) (net.Conn, error) {
	dir, err := os.Stat(dataDir)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoAgent, err)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", address(dir))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dataDir, ErrNoAgent)
	}
	if err := checkPeer(conn, dir); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// checkPeer asks the kernel for the user at the other end.
func checkPeer(conn net.Conn, dir fs.FileInfo) error {
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return err
	}
	var peer *unix.Ucred
	var peerErr error
	err = raw.Control(func(fd uintptr) {
		peer, peerErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err := errors.Join(err, peerErr); err != nil {
		return fmt.Errorf("the user at the agent's socket: %w", err)
	}
	if !trusted(peer.Uid, uint32(os.Geteuid()), dir.Sys().(*syscall.Stat_t).Uid) {
		return fmt.Errorf("the agent's socket belongs to user %d, who does not own the data directory",
			peer.Uid)
	}
	return nil
}

func trusted(peer, self, owner uint32) bool { return peer == 0 || peer == self || peer == owner }
