package arbiter

import (
	"net"
	"testing"
)

// An agent that starts while the name servers are down reaches the address from its state file.
func TestDialUsesRememberedAddresses(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	const host = "remembered..invalid" // no resolver is asked for such a name
	if _, err := Dial(t.Context(), net.JoinHostPort(host, port)); err == nil {
		t.Fatal("the name resolves")
	}
	Remember(map[string][]string{host: {"127.0.0.1"}})
	conn, err := Dial(t.Context(), net.JoinHostPort(host, port))
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
