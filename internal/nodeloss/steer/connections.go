package steer

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/ti-mo/conntrack"
	"golang.org/x/sys/unix"
)

// Disconnect ends the TCP connections to some pods, direct or through any Service.
func (h Host) Disconnect(pods []netip.Addr) (count int, err error) {
	t, readErr := h.readTraffic(true)
	defer t.close()
	count, err = t.end(t.toPods(pods))
	return count, cmp.Or(readErr, err)
}

// readTraffic also returns what it has read in spite of an error. A busy node has very many flows.
func (h Host) readTraffic(withFlows bool) (*traffic, error) {
	t := &traffic{}
	err := cmp.Or(t.readNetworks(h.podNetworks()), t.readAddresses())
	if withFlows { // they come last, so that none is missing for a socket
		err = cmp.Or(err, t.readFlows())
	}
	return t, err
}

func (t *traffic) readNetworks(ofPods []string) (failed error) {
	own, err := os.Stat(ownNetwork)
	if err != nil {
		return err
	}
	seen := []fs.FileInfo{own}
	for i, path := range slices.Concat(ofPods, allNetworks()) {
		namespace, err := os.Open(path)
		if err != nil { // the pod has ended
			continue
		}
		info, err := namespace.Stat()
		isSame := func(other fs.FileInfo) bool { return os.SameFile(info, other) }
		if err == nil && !slices.ContainsFunc(seen, isSame) {
			seen = append(seen, info)
			err = t.readNetwork(namespace, i >= len(ofPods))
		}
		namespace.Close()
		if err != nil {
			failed = fmt.Errorf("%s: %w", path, err)
		}
	}
	// The host comes last, so that it has the far end of each connection to its apiserver.
	return cmp.Or(t.readNetwork(nil, false), failed)
}

func (t *traffic) readNetwork(namespace *os.File, isOther bool) error {
	n, err := openNetwork(namespace)
	switch {
	case err != nil:
	case isOther:
		t.others = append(t.others, n)
	default:
		t.networks = append(t.networks, n)
	}
	return err
}

func (t *traffic) readAddresses() error {
	addresses, err := net.InterfaceAddrs()
	for _, a := range addresses {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			t.addresses = append(t.addresses, prefix.Addr())
		}
	}
	return err
}

func (t *traffic) readFlows() (err error) {
	if t.conntrack, err = conntrack.Dial(nil); err != nil {
		return fmt.Errorf("conntrack: %w", err)
	}
	flows, err := t.conntrack.Dump(nil)
	if err != nil {
		return fmt.Errorf("conntrack: %w", err)
	}
	t.setFlows(flows)
	return nil
}

func (t *traffic) close() {
	for _, n := range slices.Concat(t.networks, t.others) {
		n.diag.Close()
	}
	if t.conntrack != nil {
		t.conntrack.Close()
	}
}

// end aborts the clients' sockets, so that a client which only waits notices too, and counts them.
// Then it deletes the entries of conntrack. A socket that it could not reach, as in a pod with a
// kernel of its own, so gets a reset from a living apiserver when it next sends.
func (t *traffic) end(these map[connection]bool) (count int, failed error) {
	for _, n := range slices.Concat(t.networks, t.others) {
		for _, s := range n.sockets {
			if !these[s.connection] {
				continue
			}
			wasOpen, err := n.abort(s)
			failed = cmp.Or(failed, err)
			if wasOpen {
				count++
			}
		}
	}
	for c := range these {
		if f, has := t.flows[c]; has {
			if err := t.conntrack.Delete(*f); !errors.Is(err, unix.ENOENT) {
				failed = cmp.Or(failed, err)
			}
		}
	}
	return count, failed
}
