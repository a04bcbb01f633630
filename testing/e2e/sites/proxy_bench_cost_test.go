package sites

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"twok/testing/lab"
)

// peer is a proxy on loopback.
type peer struct {
	name, addr string
	*lab.Process
}

// mostConnections is 10,000, or what the limit of open files allows.
func mostConnections(b *testing.B) int {
	var limit syscall.Rlimit
	must(b, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	return int(min(10000, limit.Max/2-100))
}

// startPeers starts both proxies in front of one server.
func startPeers(b *testing.B, serve func(net.Conn)) []peer {
	program := os.Getenv("TWOK_BENCH_PROGRAM")
	if program == "" {
		b.Skip("run it by make bench")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	b.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() { serve(c); c.Close() }()
		}
	}()
	probes := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	b.Cleanup(probes.Close)
	procs, err := lab.NewProcesses(nil)
	must(b, err)
	b.Cleanup(func() { must(b, procs.Close()) })
	ports, err := lab.Ports(2)
	must(b, err)
	peers := []peer{
		{name: "twok", addr: fmt.Sprint("127.0.0.1:", ports[0])},
		{name: "haproxy", addr: fmt.Sprint("127.0.0.1:", ports[1])},
	}
	for i, argv := range [][]string{
		{program, "proxy", "--listen", peers[0].addr, "--servers", "http://" + l.Addr().String() + "=" + probes.URL},
		// Its pipes are as many and as large as twok's.
		haproxy(b, fmt.Sprintf(" maxconn %d\n maxpipes 32\n tune.pipesize 1048576", mostConnections(b)),
			fmt.Sprintf("listen data\n bind %s\n option splice-request\n option splice-response\n server s %s",
				peers[1].addr, l.Addr())),
	} {
		peers[i].Process, err = procs.Start("proxy", filepath.Join(b.TempDir(), "log"), nil, argv...)
		must(b, err)
		lab.Eventually(b, peers[i].name+" listens", func(context.Context) error {
			c, err := net.Dial("tcp", peers[i].addr)
			if err == nil {
				c.Close()
			}
			return err
		})
	}
	return peers
}

func echo(c net.Conn) {
	buffer := make([]byte, 64)
	for n, err := c.Read(buffer); err == nil; n, err = c.Read(buffer) {
		c.Write(buffer[:n])
	}
}

// roundTrip sends 64 bytes and reads their echo.
func roundTrip(c net.Conn, buffer []byte) (int, error) {
	if _, err := c.Write(buffer[:64]); err != nil {
		return 0, err
	}
	_, err := io.ReadFull(c, buffer[:64])
	return 1, err
}

// The proxies take turns of one second, so that both have the same machine.
func BenchmarkProxyThroughput(b *testing.B) {
	source := func(c net.Conn) {
		buffer := make([]byte, 1<<20)
		for err := error(nil); err == nil; {
			_, err = c.Write(buffer)
		}
	}
	for _, x := range []struct {
		name, unit string
		scale      float64
		serve      func(net.Conn)
		step       func(net.Conn, []byte) (int, error)
	}{{"stream", "GB/s", 1e9, source, net.Conn.Read}, {"echo", "k/s", 1e3, echo, roundTrip}} {
		for _, connections := range []int{1, 16} {
			b.Run(fmt.Sprint(x.name, "-", connections), func(b *testing.B) {
				peers, f := startPeers(b, x.serve), figures{}
				for b.Loop() {
					for _, p := range peers {
						f.add(p.name+"-"+x.unit, rate(b, p.addr, connections, x.step)/x.scale)
					}
				}
				f.report(b)
				b.ReportMetric(f.median("twok-"+x.unit)/f.median("haproxy-"+x.unit), "twok/haproxy")
			})
		}
	}
}

// rate is the sum of what step returns in a second, on all connections.
func rate(b *testing.B, addr string, connections int, step func(net.Conn, []byte) (int, error)) float64 {
	var wg sync.WaitGroup
	var sum atomic.Int64
	began := time.Now()
	for range connections {
		c, err := net.Dial("tcp", addr)
		must(b, err)
		defer c.Close()
		wg.Go(func() {
			for buffer := make([]byte, 1<<20); time.Since(began) < time.Second; {
				n, err := step(c, buffer)
				sum.Add(int64(n))
				if err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	return float64(sum.Load()) / time.Since(began).Seconds()
}

// Resident memory with idle connections, each of which has carried a message both ways.
func BenchmarkProxyMemory(b *testing.B) {
	f := figures{}
	for b.Loop() {
		for _, p := range startPeers(b, echo) {
			var open []net.Conn
			buffer := make([]byte, 64)
			for _, n := range []int{0, 1000, 5000, mostConnections(b)} {
				for len(open) < min(n, mostConnections(b)) {
					c, err := net.Dial("tcp", p.addr)
					must(b, err)
					open = append(open, c)
					_, err = roundTrip(c, buffer)
					must(b, err)
				}
				u, err := lab.UsageOf(p.PID())
				must(b, err)
				f.add(fmt.Sprintf("%s-%d-MB", p.name, len(open)), float64(u.RSS)/1e6)
				f.add(fmt.Sprintf("%s-%d-anon-MB", p.name, len(open)), float64(u.RSSAnon)/1e6)
			}
			p.End(syscall.SIGTERM, lab.WaitTimeout)
			for _, c := range open {
				c.(*net.TCPConn).SetLinger(0) // so that its port is free at once
				c.Close()
			}
		}
	}
	f.report(b)
}
