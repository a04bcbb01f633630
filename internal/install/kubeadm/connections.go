package kubeadm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// process is one in this machine's own network. Those of pods with a network of their own are left
// out, because they may be the controllers of a nested cluster.
type process struct {
	pid  int
	argv []string
}

func (p process) name() string { return path.Base(p.argv[0]) }

// processes is a moment's view of this machine.
type processes struct {
	all []process
	// outgoing has the far end of each connection that was opened here, by the socket's inode.
	outgoing map[string]netip.AddrPort
}

func readProcesses() (processes, error) {
	var tables string
	for _, file := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
		text, err := os.ReadFile(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel may have no IPv6
			return processes{}, err
		}
		tables += string(text)
	}
	ownNetwork, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return processes{}, err
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return processes{}, err
	}
	ps := processes{outgoing: parseOutgoing(tables)}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		// An error of these two says that the process has ended.
		if network, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid)); network != ownNetwork {
			continue
		}
		if line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); len(line) > 0 {
			ps.all = append(ps.all, process{pid, strings.Split(string(line), "\x00")})
		}
	}
	return ps, nil
}

// The states of a socket in /proc/net/tcp.
const (
	established = "01"
	listening   = "0A"
)

// parseOutgoing reads lines of /proc/net/tcp and tcp6.
func parseOutgoing(tables string) map[string]netip.AddrPort {
	type socket struct {
		local, remote netip.AddrPort
		inode         string
	}
	var connected []socket
	served := map[uint16]bool{}
	for line := range strings.Lines(tables) {
		switch f := strings.Fields(line); {
		case len(f) < 10:
		case f[3] == listening:
			served[parseSocketAddress(f[1]).Port()] = true
		case f[3] == established:
			connected = append(connected, socket{parseSocketAddress(f[1]), parseSocketAddress(f[2]), f[9]})
		}
	}
	outgoing := map[string]netip.AddrPort{}
	for _, s := range connected {
		if !served[s.local.Port()] {
			outgoing[s.inode] = s.remote
		}
	}
	return outgoing
}

// parseSocketAddress reads ADDRESS:PORT in hexadecimal. The kernel prints the address as words of
// 32 bits in the processor's byte order. What is no address gives the zero value.
func parseSocketAddress(text string) netip.AddrPort {
	words, portText, _ := strings.Cut(text, ":")
	port, err := strconv.ParseUint(portText, 16, 16)
	var raw []byte
	for ; len(words) >= 8 && err == nil; words = words[8:] {
		var word uint64
		word, err = strconv.ParseUint(words[:8], 16, 32)
		raw = binary.NativeEndian.AppendUint32(raw, uint32(word))
	}
	address, ok := netip.AddrFromSlice(raw)
	if !ok || err != nil {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(address.Unmap(), uint16(port))
}

// find returns the process of a program. Its pid is zero if none runs.
func (ps processes) find(program string) process {
	for _, p := range ps.all {
		if p.name() == program {
			return p
		}
	}
	return process{}
}

// remotes are the far ends of the connections that a process has opened.
func (ps processes) remotes(p process) (remotes []netip.AddrPort) {
	dir := fmt.Sprintf("/proc/%d/fd/", p.pid)
	fds, _ := os.ReadDir(dir) // a process that has ended has none
	for _, fd := range fds {
		target, _ := os.Readlink(dir + fd.Name())
		inode := strings.TrimSuffix(strings.TrimPrefix(target, "socket:["), "]")
		if remote, ok := ps.outgoing[inode]; ok {
			remotes = append(remotes, remote)
		}
	}
	return remotes
}

// route is how a process reaches the API now.
type route int

const (
	notRunning route = iota
	notConnected
	direct
	throughProxy
)

// routeOf is for programs that keep a connection to the API. A kubelet also connects to its node's
// apiserver for probes, so only the lack of a connection to the proxy shows a bypass.
func (ps processes) routeOf(p process) route {
	if p.pid == 0 {
		return notRunning
	}
	remotes := ps.remotes(p)
	switch {
	case slices.Contains(remotes, netip.MustParseAddrPort(proxyAddress)):
		return throughProxy
	case len(remotes) > 0:
		return direct
	}
	return notConnected
}

// otherClients names the programs with a connection to one of these servers, but for those that
// have a check of their own or must connect directly.
func (ps processes) otherClients(servers []netip.AddrPort) (names []string) {
	known := []string{"twok", apiserverName, kubeProxyName}
	for _, c := range clients {
		known = append(known, c.program)
	}
	isServer := func(remote netip.AddrPort) bool { return slices.Contains(servers, remote) }
	for _, p := range ps.all {
		if !slices.Contains(known, p.name()) && slices.ContainsFunc(ps.remotes(p), isServer) {
			names = append(names, p.name())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
