package rejoin_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"twok/rejoin"
	"twok/testing/lab"
)

func TestUnresponsive(t *testing.T) {
	serving := lab.NewNode(t, "3.7")
	serving.Start()
	serving.Serving()
	bound, err := net.Listen("tcp", "127.0.0.1:0") // nobody accepts, as at an etcd that starts
	if err != nil {
		t.Fatal(err)
	}
	defer bound.Close()

	var d rejoin.Dialer
	for _, scheme := range []string{"http://", "https://"} {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		if !d.Unresponsive(ctx, scheme+bound.Addr().String()) {
			t.Errorf("a port that does not answer %s is not unresponsive", scheme)
		}
		cancel()
	}
	for what, url := range map[string]string{
		"an etcd that serves":   serving.ClientURL,
		"a port that refuses":   "http://" + lab.FreeAddress(t),
		"a text that is no URL": "http://[",
	} {
		if d.Unresponsive(lab.Context(t), url) {
			t.Errorf("%s is unresponsive", what)
		}
	}
}

// A member whose peer is gone never leaves its term by itself, because it gets no pre-vote. So each
// new term is the effect of a message.
func TestSendRaft(t *testing.T) {
	const transferLeader, timeoutNow = 13, 14 // callers cannot import the constants
	nodes := lab.NewNodes(t, "3.7", 2)
	for _, n := range nodes {
		n.Start()
	}
	n, ctx := nodes[0], lab.Context(t)
	st, err := n.Serving().Status(ctx, n.ClientURL)
	if err != nil {
		t.Fatal(err)
	}
	cluster, member, term := st.Header.ClusterId, st.Header.MemberId, st.RaftTerm
	nodes[1].Kill()
	// etcd's status has only the term of the last entry that it has applied.
	awaitRole := func(role string, term uint64) {
		t.Helper()
		line := fmt.Sprintf(`%x became %s at term %d"`, member, role, term)
		lab.Until(t, line, func() bool {
			log, err := os.ReadFile(n.Log)
			if err != nil {
				t.Fatal(err)
			}
			return strings.Contains(string(log), line)
		})
	}

	var d rejoin.Dialer
	if err := d.SendRaft(ctx, n.PeerURL, cluster, member, term+10, transferLeader); err != nil {
		t.Fatal(err)
	}
	awaitRole("follower", term+10)
	if err := d.SendRaft(ctx, n.PeerURL, cluster, member, term+20, timeoutNow); err != nil {
		t.Fatal(err)
	}
	awaitRole("candidate", term+21)

	err = d.SendRaft(ctx, n.PeerURL, cluster+1, member, term+30, timeoutNow)
	if err == nil || !strings.Contains(err.Error(), "HTTP status 412") {
		t.Errorf("a message for another cluster: %v", err)
	}
}
