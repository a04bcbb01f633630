package lab

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// Name is a host name that only the lab's name server knows.
type Name struct {
	Host string

	mu       sync.Mutex
	addrs    []netip.Addr
	held     chan struct{} // non-nil while queries are held; Release closes it
	answered int
}

var (
	knownNames sync.Map // host: *Name
	nameCount  atomic.Int64
)

// ownResolver starts this process's name server, and points net.DefaultResolver at it alone.
var ownResolver = sync.OnceValue(func() error {
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	go ServeNames(server)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", server.LocalAddr().String())
	}}
	return nil
})

// NewName returns a new name with these IPv4 addresses; without any, the name does not resolve.
// From the first call on, this process queries only the lab's name server, on loopback.
func NewName(t testing.TB, addrs ...string) *Name {
	t.Helper()
	if err := ownResolver(); err != nil {
		t.Fatal(err)
	}
	return AddName(t, addrs...)
}

// AddName is NewName for a test that has a resolv.conf of its own and calls ServeNames itself.
func AddName(t testing.TB, addrs ...string) *Name {
	n := &Name{Host: fmt.Sprintf("store-%d.twok.test", nameCount.Add(1))}
	n.SetAddresses(addrs...)
	knownNames.Store(n.Host, n)
	t.Cleanup(n.Release)
	return n
}

// SetAddresses replaces the addresses.
func (n *Name) SetAddresses(addrs ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addrs = nil
	for _, a := range addrs {
		n.addrs = append(n.addrs, netip.MustParseAddr(a))
	}
}

// Hold leaves queries for this name unanswered until Release.
func (n *Name) Hold() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.held == nil {
		n.held = make(chan struct{})
	}
}

// Release answers the held queries, and all later ones.
func (n *Name) Release() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.held != nil {
		close(n.held)
		n.held = nil
	}
}

// Answered counts the answers. A lookup takes two, for IPv4 and for IPv6.
func (n *Name) Answered() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.answered
}

// ServeNames answers DNS queries until the socket is closed.
func ServeNames(server net.PacketConn) {
	for {
		query := make([]byte, 1500)
		size, from, err := server.ReadFrom(query)
		if err != nil {
			return
		}
		go answerName(query[:size], func(reply []byte) {
			_, _ = server.WriteTo(reply, from) // a reply that is lost is asked for again
		})
	}
}

// answerName answers one message (RFC 1035, 4.1), and ignores one that it cannot read.
func answerName(query []byte, send func([]byte)) {
	const header, typeA, noSuchName = 12, 1, 3
	var labels []string
	at := header
	for at < len(query) && query[at] != 0 && at+1+int(query[at]) < len(query) {
		labels = append(labels, string(query[at+1:at+1+int(query[at])]))
		at += 1 + int(query[at])
	}
	if at+5 > len(query) {
		return
	}
	n := &Name{}
	if known, ok := knownNames.Load(strings.Join(labels, ".")); ok {
		n = known.(*Name)
	}
	n.mu.Lock()
	held := n.held
	n.mu.Unlock()
	if held != nil {
		<-held
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	// The ID, "an authoritative answer", one question, and no records so far.
	reply := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[header:at+5]...)
	if len(n.addrs) == 0 {
		reply[3] |= noSuchName
	}
	if binary.BigEndian.Uint16(query[at+1:]) == typeA {
		reply[7] = byte(len(n.addrs))
		for _, a := range n.addrs { // the question's name, A, IN, no time to live, four bytes
			reply = append(append(reply, 0xc0, header, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4), a.AsSlice()...)
		}
	}
	send(reply)
	n.answered++
}
