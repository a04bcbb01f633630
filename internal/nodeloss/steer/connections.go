package steer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/mdlayher/netlink"
	"github.com/ti-mo/conntrack"
	"golang.org/x/sys/unix"
)

// Disconnect ends the TCP connections to some pods, direct or through any Service.
func Disconnect(pods []netip.Addr) (count int, err error) {
	return endConnections(netip.AddrPort{}, pods)
}

// connection has the two ends as its client sees them.
type connection struct{ local, remote netip.AddrPort }

// endConnections aborts the clients' sockets, so that a client which only waits notices too. Then
// it deletes the entries of conntrack. A socket that it could not reach, as in a pod with a kernel
// of its own, so gets a reset from a living apiserver when it next sends. The zero service stands
// for any destination.
func endConnections(service netip.AddrPort, dead []netip.Addr) (count int, err error) {
	c, err := conntrack.Dial(nil)
	if err != nil {
		return 0, fmt.Errorf("conntrack: %w", err)
	}
	defer c.Close()
	flows, err := c.Dump(nil)
	if err != nil {
		return 0, fmt.Errorf("conntrack: %w", err)
	}
	clients := map[connection]bool{}
	flows = slices.DeleteFunc(flows, func(f conntrack.Flow) bool {
		sent := f.TupleOrig
		remote := netip.AddrPortFrom(sent.IP.DestinationAddress, sent.Proto.DestinationPort)
		toService := sent.Proto.Protocol == unix.IPPROTO_TCP && (remote == service || !service.IsValid())
		if !toService || !slices.Contains(dead, f.TupleReply.IP.SourceAddress) {
			return true
		}
		local := netip.AddrPortFrom(sent.IP.SourceAddress, sent.Proto.SourcePort)
		clients[connection{local, remote}] = true
		return false
	})
	if len(flows) == 0 {
		return 0, nil
	}
	err = inEachNetwork(func(namespace *os.File) error { return abort(namespace, clients) })
	for _, f := range flows {
		if deleteErr := c.Delete(f); !errors.Is(deleteErr, unix.ENOENT) {
			err = errors.Join(err, deleteErr)
		}
	}
	return len(flows), err
}

// inEachNetwork calls f once for each network namespace that has a process, and returns one error.
func inEachNetwork(f func(*os.File) error) (failed error) {
	paths, _ := filepath.Glob("/proc/[0-9]*/ns/net") // the pattern is valid
	seen := map[string]bool{}
	for _, path := range paths {
		name, err := os.Readlink(path)
		if err != nil || seen[name] { // an error says that the process has ended
			continue
		}
		namespace, err := os.Open(path)
		if err != nil {
			continue
		}
		seen[name] = true
		if err := f(namespace); err != nil {
			failed = fmt.Errorf("the sockets of %s: %w", name, err)
		}
		namespace.Close()
	}
	return failed
}

// The interface of sock_diag(7). A request and an answer have the ID of a socket after a header.
const (
	requestHeader = 8
	answerHeader  = 4
	socketIDSize  = 48
	// connectingOrConnected are the states ESTABLISHED and SYN_SENT.
	connectingOrConnected = 1<<1 | 1<<2
)

func request(kind netlink.HeaderType, flags netlink.HeaderFlags, family byte,
	socketID []byte) netlink.Message {
	data := make([]byte, requestHeader+socketIDSize)
	data[0] = family
	data[1] = unix.IPPROTO_TCP
	binary.NativeEndian.PutUint32(data[4:], connectingOrConnected)
	copy(data[requestHeader:], socketID)
	return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags},
		Data: data}
}

// endsOf reads the ID of a socket: two ports, and two addresses of 16 bytes.
func endsOf(family byte, id []byte) connection {
	end := func(port, address []byte) netip.AddrPort {
		ip := netip.AddrFrom16([16]byte(address)).Unmap()
		if family == unix.AF_INET {
			ip = netip.AddrFrom4([4]byte(address))
		}
		return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(port))
	}
	return connection{end(id[0:], id[4:]), end(id[2:], id[20:])}
}

// abort lists the sockets first. A request by addresses alone could hit a listener on the same
// port.
func abort(namespace *os.File, clients map[connection]bool) error {
	c, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, &netlink.Config{NetNS: int(namespace.Fd())})
	if err != nil {
		return err
	}
	defer c.Close()
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		sockets, err := c.Execute(request(unix.SOCK_DIAG_BY_FAMILY, netlink.Dump, family, nil))
		if err != nil {
			return err
		}
		for _, s := range sockets {
			if len(s.Data) < answerHeader+socketIDSize {
				continue
			}
			id := s.Data[answerHeader:][:socketIDSize]
			if !clients[endsOf(family, id)] {
				continue
			}
			_, err := c.Execute(request(unix.SOCK_DESTROY, netlink.Acknowledge, family, id))
			// It may have just ended, and not every kernel can do this.
			if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.EOPNOTSUPP) {
				return err
			}
		}
	}
	return nil
}
