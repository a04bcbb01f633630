package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"time"

	"github.com/prometheus/procfs"

	"twok/internal/install/systemd"
	"twok/internal/pair/member"
	"twok/internal/ui"
)

// This file refuses to install a service beside a process that already does its work. The new unit
// would fail to start, that process would answer the wait for readiness, and at its next restart
// the unit would take its place.

// ErrOccupied is in each of these refusals.
var ErrOccupied = errors.New("nothing was installed")

// mainPIDs returns the processes of this service's units.
func (in *installation) mainPIDs(ctx context.Context) (pids []int, err error) {
	units := []string{in.service.UnitName()}
	if units[0] == agentUnit {
		units = append(units, superviseUnit)
	}
	for _, unit := range units {
		s, err := systemd.Show(ctx, unit)
		if err != nil {
			return nil, err
		}
		if s.PID != 0 {
			pids = append(pids, s.PID)
		}
	}
	return pids, nil
}

// checkNoOtherAgent refuses if the data directory has an agent that the installer does not manage.
func (in *installation) checkNoOtherAgent(ctx context.Context) error {
	if in.dataDir == "" {
		return nil
	}
	if own, err := in.mainPIDs(ctx); len(own) > 0 || err != nil {
		return err
	}
	lock, err := member.LockDirectory(in.dataDir)
	switch {
	case err == nil:
		return lock.Close()
	case errors.Is(err, fs.ErrNotExist): // the directory of a new member
		return nil
	case !errors.Is(err, member.ErrHeld):
		return err
	}
	// systemd may have restarted the unit in the meantime.
	if own, err := in.mainPIDs(ctx); len(own) > 0 || err != nil {
		return err
	}
	hint := "change that agent's settings instead (with the compose file, see docs/docker.md), " +
		"or stop it first"
	if in.service.IsInstalled() {
		hint = "run only one agent: remove this service with `twok service remove agent`, " +
			"or remove the other agent"
	}
	return ui.Hint(fmt.Errorf("%w: the etcd of %s already has an agent, "+
		"which is not the service %s", ErrOccupied, in.dataDir, in.Name), hint)
}

// checkHealthPortIsFree refuses if another process listens on the service's health port.
func (in *installation) checkHealthPortIsFree(ctx context.Context) error {
	listen := in.get("health-listen")
	if listen == "" {
		return nil
	}
	port, inUse := acceptingPort(ctx, listen)
	if !inUse {
		return ctx.Err()
	}
	sockets, err := listeningSockets(port)
	if err != nil || len(sockets) == 0 {
		return err
	}
	own, err := in.mainPIDs(ctx)
	if err != nil {
		return err
	}
	for _, pid := range own {
		if hasDescriptor(pid, sockets) {
			return nil
		}
	}
	// A service that has exited meanwhile has no descriptors, and its sockets have gone too.
	now, err := listeningSockets(port)
	stillListens := func(socket string) bool { return slices.Contains(now, socket) }
	if err != nil || !slices.ContainsFunc(sockets, stillListens) {
		return err
	}
	return ui.Hint(fmt.Errorf("%w: %s is in use by a process that is not the service %s",
		ErrOccupied, listen, in.Name), "`ss -ltnp` shows that process. If it is a twok "+
		in.service.Name+", keep it or stop it first; otherwise set --health-listen to a free port")
}

// acceptingPort says whether an address accepts connections, and returns its port.
func acceptingPort(ctx context.Context, listen string) (port int, accepts bool) {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", dialable(listen))
	if err != nil {
		return 0, false
	}
	defer conn.Close()
	return conn.RemoteAddr().(*net.TCPAddr).Port, true
}

// listeningSockets returns what a descriptor links to, for each socket that listens on a port.
func listeningSockets(port int) (links []string, err error) {
	const listening = 0x0A // the state in /proc/net/tcp
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 netlink needs CONFIG_INET_DIAG, and /proc works on each kernel.
	for _, read := range []func() (procfs.NetTCP, error){proc.NetTCP, proc.NetTCP6} {
		table, err := read()
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel may have no IPv6
			return nil, err
		}
		for _, s := range table {
			if s.St == listening && s.LocalPort == uint64(port) {
				links = append(links, fmt.Sprintf("socket:[%d]", s.Inode))
			}
		}
	}
	return links, nil
}

func hasDescriptor(pid int, links []string) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false // it has exited
	}
	open, _ := p.FileDescriptorTargets() // a process that has exited has none
	return slices.ContainsFunc(open, func(link string) bool { return slices.Contains(links, link) })
}
