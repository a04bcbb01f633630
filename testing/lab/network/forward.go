package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// forwarder delays what the sites send to each other, because not every kernel has netem. The router
// sends all that it forwards for a site into that site's TUN device. The forwarder writes each packet
// back when it is due, and the router then routes it as usual. So the rules see it on arrival.
type forwarder struct {
	devices []*os.File
	undo    [][]string // the commands that remove the routing rules
	closed  chan struct{}
	running sync.WaitGroup

	mu  sync.Mutex
	err error
}

type packet struct {
	data []byte
	due  time.Time
}

// inFlight is more packets than any link of the profiles holds.
const inFlight = 1 << 14

// delayed is the router's TUN device for what a site sends.
func delayed(site string) string { return "td-" + site }

// shape gives every link its profile.
func (n *Network) shape(ctx context.Context) error {
	f := &forwarder{closed: make(chan struct{})}
	n.forwarder = f
	family := "-4"
	if n.cfg.V6 {
		family = "-6"
	}
	// A packet comes back through another device than the one that leads to its sender.
	if err := os.WriteFile("/proc/sys/net/ipv4/conf/all/rp_filter", []byte("0"), 0); err != nil {
		return err
	}
	for i, from := range n.cfg.Sites {
		dev, err := openTUN(delayed(from))
		if err != nil {
			return err
		}
		f.devices = append(f.devices, dev)
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+delayed(from)+"/rp_filter", []byte("0"), 0); err != nil {
			return err
		}
		table := strconv.Itoa(100 + i)
		script := fmt.Sprintf("link set %[1]s txqueuelen %[4]d up\nroute add default dev %[1]s table %[2]s\nrule add iif %[3]s table %[2]s\n",
			delayed(from), table, link(from), inFlight)
		if err := run(ctx, script, "ip", family, "-batch", "-"); err != nil {
			return err
		}
		f.undo = append(f.undo, []string{"ip", family, "rule", "del", "iif", link(from), "table", table})
		links := map[netip.Addr]Link{}
		for j, to := range n.cfg.Sites {
			_, addr, _ := n.prefix(j)
			links[addr] = n.cfg.Links(from, to)
		}
		f.running.Go(func() { f.read(dev, links) })
	}
	return nil
}

func openTUN(name string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("links with delay need /dev/net/tun: %w", err)
	}
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("make the TUN device %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// read queues each packet of one site for its destination. One for another address passes at once.
func (f *forwarder) read(dev *os.File, links map[netip.Addr]Link) {
	wires := map[netip.Addr]*wire{}
	queues := map[netip.Addr]chan packet{}
	for addr, l := range links {
		queue := make(chan packet, inFlight)
		wires[addr] = &wire{Link: l}
		queues[addr] = queue
		f.running.Go(func() { f.deliver(dev, queue) })
	}
	buf := make([]byte, 1<<16)
	for {
		size, err := dev.Read(buf)
		if err != nil {
			f.failed(err)
			return
		}
		to := destination(buf[:size])
		if wires[to] == nil {
			_, err := dev.Write(buf[:size])
			f.failed(err)
			continue
		}
		due, arrives := wires[to].send(time.Now(), size)
		if !arrives {
			continue
		}
		select {
		case queues[to] <- packet{slices.Clone(buf[:size]), due}:
		case <-f.closed:
		}
	}
}

func (f *forwarder) deliver(dev *os.File, queue <-chan packet) {
	for {
		select {
		case <-f.closed:
			return
		case p := <-queue:
			time.Sleep(time.Until(p.due))
			_, err := dev.Write(p.data)
			f.failed(err)
		}
	}
}

// destination reads the header of an IP packet.
func destination(p []byte) netip.Addr {
	switch {
	case len(p) >= 20 && p[0]>>4 == 4:
		return netip.AddrFrom4([4]byte(p[16:20]))
	case len(p) >= 40 && p[0]>>4 == 6:
		return netip.AddrFrom16([16]byte(p[24:40]))
	}
	return netip.Addr{}
}

// failed keeps the first error for close.
func (f *forwarder) failed(err error) {
	if err == nil || errors.Is(err, os.ErrClosed) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = fmt.Errorf("forward a packet: %w", err)
	}
}

func (f *forwarder) close() error {
	close(f.closed)
	var errs []error
	for _, dev := range f.devices {
		errs = append(errs, dev.Close())
	}
	f.running.Wait()
	for _, argv := range f.undo {
		errs = append(errs, run(context.Background(), "", argv...))
	}
	return errors.Join(append(errs, f.err)...)
}
