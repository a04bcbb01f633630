package facts

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path"
	"slices"

	"github.com/prometheus/procfs"
)

// Process is one in this machine's own network. Those of pods with a network of their own are left
// out, because they may be the controllers of a nested cluster.
type Process struct {
	PID  int
	argv []string
	proc procfs.Proc
}

func (p Process) name() string { return path.Base(p.argv[0]) }

// Processes is a moment's view of this machine.
type Processes struct {
	all []Process
	// outgoing has the far end of each connection that was opened here, by what a descriptor of its
	// socket links to.
	outgoing map[string]netip.AddrPort
}

// ReadProcesses reads /proc. Only root sees the processes of other users.
func ReadProcesses() (Processes, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return Processes{}, err
	}
	outgoing, err := readOutgoing(proc)
	if err != nil {
		return Processes{}, err
	}
	ownNetwork, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return Processes{}, err
	}
	all, err := proc.AllProcs()
	if err != nil {
		return Processes{}, err
	}
	ps := Processes{outgoing: outgoing}
	for _, p := range all {
		// An error of these two says that the process has ended. Namespaces would read ten links.
		if network, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", p.PID)); network != ownNetwork {
			continue
		}
		if argv, _ := p.CmdLine(); len(argv) > 0 {
			ps.all = append(ps.all, Process{PID: p.PID, argv: argv, proc: p})
		}
	}
	return ps, nil
}

// The states of a socket in /proc/net/tcp.
const (
	established = 0x01
	listening   = 0x0A
)

// readOutgoing leaves out the connections that a listener has accepted.
func readOutgoing(proc procfs.FS) (map[string]netip.AddrPort, error) {
	var sockets procfs.NetTCP
	//lint:ignore SA1019 netlink needs CONFIG_INET_DIAG, and /proc works on each kernel.
	for _, read := range []func() (procfs.NetTCP, error){proc.NetTCP, proc.NetTCP6} {
		table, err := read()
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel may have no IPv6
			return nil, err
		}
		sockets = append(sockets, table...)
	}
	served := map[uint64]bool{}
	for _, s := range sockets {
		if s.St == listening {
			served[s.LocalPort] = true
		}
	}
	outgoing := map[string]netip.AddrPort{}
	for _, s := range sockets {
		if s.St == established && !served[s.LocalPort] {
			address, _ := netip.AddrFromSlice(s.RemAddr) // procfs has checked its length
			link := fmt.Sprintf("socket:[%d]", s.Inode)
			outgoing[link] = netip.AddrPortFrom(address.Unmap(), uint16(s.RemPort))
		}
	}
	return outgoing, nil
}

// Find returns the process of a program. Its PID is zero if none runs.
func (ps Processes) Find(program string) Process {
	for _, p := range ps.all {
		if p.name() == program {
			return p
		}
	}
	return Process{}
}

// remotes are the far ends of the connections that a process has opened.
func (ps Processes) remotes(p Process) (remotes []netip.AddrPort) {
	links, _ := p.proc.FileDescriptorTargets() // a process that has ended has none
	for _, link := range links {
		if remote, ok := ps.outgoing[link]; ok {
			remotes = append(remotes, remote)
		}
	}
	return remotes
}

// Route is how a process reaches the API now.
type Route int

// The routes. Direct says that a process has connections, but none to the proxy.
const (
	NotRunning Route = iota
	NotConnected
	Direct
	ThroughProxy
)

// routeOf is for programs that keep a connection to the API. A kubelet also connects to its node's
// apiserver for probes, so only the lack of a connection to the proxy shows a bypass.
func (ps Processes) routeOf(p Process) Route {
	if p.PID == 0 {
		return NotRunning
	}
	remotes := ps.remotes(p)
	switch {
	case slices.Contains(remotes, netip.MustParseAddrPort(ProxyAddress)):
		return ThroughProxy
	case len(remotes) > 0:
		return Direct
	}
	return NotConnected
}

// otherClients names the programs with a connection to one of these servers, but for those that
// have a check of their own or must connect directly.
func (ps Processes) otherClients(servers []netip.AddrPort) (names []string) {
	known := []string{"twok", APIServerName, KubeProxyName}
	for _, c := range clients {
		known = append(known, c.Program)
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

// ExpectRoute says why a process is not the successor of another one, connected to a server.
func (ps Processes) ExpectRoute(p Process, oldPID int, to Server) error {
	switch r := ps.routeOf(p); {
	case r == NotRunning:
		return errors.New("it is not running")
	case p.PID == oldPID:
		return errors.New("it has not restarted")
	case r == NotConnected:
		return errors.New("it has no connection")
	case (r == ThroughProxy) != to.IsProxy():
		return errors.New("it is connected to another server")
	}
	return nil
}
