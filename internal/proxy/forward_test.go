package proxy

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"twok/testing/lab"
)

func startOne(t *testing.T, raw func(net.Conn), edits ...func(*Config)) (*testProxy, *fake) {
	t.Helper()
	f := newFake(t, APIServer, nil)
	if raw != nil {
		f.raw = raw
	}
	cfg := configOf(t, f.URL)
	for _, edit := range edits {
		edit(&cfg)
	}
	p := start(t, cfg)
	p.awaitState(f, Ready)
	return p, f
}

// Each client ends its stream and still gets the whole echo. Some break off with bytes under way,
// which must reach nobody else.
func TestBytesPassUntouched(t *testing.T) {
	t.Parallel()
	for name, pipesTaken := range map[string]int{"splice": 0, "buffers": maxPipes} {
		t.Run(name, func(t *testing.T) {
			p, f := startOne(t, nil)
			for range pipesTaken {
				defer p.forward.carriers.put(p.forward.carriers.get())
			}
			var wg sync.WaitGroup
			for i := range 12 {
				c, sent := p.open().reaches(f), make([]byte, 4<<20+i)
				rand.Read(sent)
				wg.Go(func() {
					c.Write(sent)
					c.CloseWrite()
					if i%3 == 0 {
						reset(c.TCPConn)
					}
				})
				wg.Go(func() {
					if got, err := io.ReadAll(c.r); i%3 != 0 && (err != nil || !bytes.Equal(got, sent)) {
						t.Errorf("%d of %d bytes came back: %v", len(got), len(sent), err)
					}
				})
			}
			wg.Wait()
			p.until("all sessions have ended", func(st Status) bool { return st.Connections == 0 })
		})
	}
}

func TestPipeWithBytesIsNotLentAgain(t *testing.T) {
	var pool carriers
	c := pool.get()
	c.end = 1
	pool.put(c)
	if len(pool.idle) > 0 || pool.pipes > 0 {
		t.Error("the next connection would get another one's bytes")
	}
}

func TestServerEndsItsStreamFirst(t *testing.T) {
	t.Parallel()
	got := make(chan string)
	p, f := startOne(t, func(c net.Conn) {
		c.(*net.TCPConn).CloseWrite()
		b, err := io.ReadAll(c)
		got <- fmt.Sprint(string(b), err)
	})
	c := p.open().reaches(f)
	if _, err := c.r.ReadByte(); err != io.EOF {
		t.Fatal(err)
	}
	io.WriteString(c, "late ")
	c.Close()
	if s := <-got; s != "late <nil>" {
		t.Errorf("the server got %q", s)
	}
}

func TestResetIsNoEndOfStream(t *testing.T) {
	t.Parallel()
	p, f := startOne(t, func(c net.Conn) {
		c.Read(make([]byte, 1))
		reset(c.(*net.TCPConn))
	})
	c := p.open().reaches(f)
	io.WriteString(c, "x")
	if _, err := c.r.ReadByte(); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client got %v", err)
	}
}

func TestMaxConnections(t *testing.T) {
	t.Parallel()
	p, f := startOne(t, nil, func(c *Config) { c.MaxConnections = 2 })
	a, b := p.open().reaches(f), p.open().reaches(f)
	p.open().isClosed()
	p.awaitLog("raise --max-connections")
	a.lives()
	b.Close()
	p.until("there is room", func(st Status) bool { return st.Connections == 1 })
	p.open().reaches(f)
}

func TestBusyConnectionIsNotQuiet(t *testing.T) {
	t.Parallel()
	p, f := startOne(t, nil)
	c := p.open().reaches(f)
	c.lives()
	if p.forward.closeQuiet(f.addr(), lab.WaitTimeout) {
		t.Error("a connection was closed right after its last byte")
	}
	lab.Until(t, "it is quiet", func() bool { return p.forward.closeQuiet(f.addr(), 100*ms) })
	c.isClosed()
}

func descriptors(t *testing.T) int {
	t.Helper()
	all, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(all)
}

// It is not parallel, because it counts what the whole process has.
func TestNothingOutlivesItsConnection(t *testing.T) {
	silent, over := make(chan net.Conn, 1), make(chan struct{})
	f := newFake(t, APIServer, nil)
	echo := f.raw
	f.raw = func(c net.Conn) {
		echo(c)
		if len(silent) == 0 {
			return
		}
		<-silent
		<-over // it neither answers nor closes
	}
	settles := func(what string, files, goroutines int) {
		t.Helper()
		lab.Until(t, what, func() bool {
			return descriptors(t) <= files && runtime.NumGoroutine() <= goroutines
		})
	}
	files0, goroutines0 := descriptors(t), runtime.NumGoroutine()
	p := start(t, configOf(t, f.URL))
	f.awaitProbes(t, 1)
	files, goroutines := descriptors(t), runtime.NumGoroutine()
	for i := range 300 {
		c := p.open()
		if i%3 > 0 {
			c.reaches(f).lives()
		}
		if i%2 == 0 {
			c.SetLinger(0)
		}
		c.Close()
	}
	settles("closed connections leave nothing", files, goroutines)

	// A client ends its stream and is gone later, while its upstream is silent.
	c := p.open().reaches(f)
	silent <- nil
	c.CloseWrite()
	lab.Until(t, "the server has seen the end", func() bool { return len(silent) == 0 })
	reset(c.TCPConn)
	p.until("the half-closed session has ended", func(st Status) bool { return st.Connections == 0 })

	open := p.open().reaches(f)
	p.stop()
	open.isClosed()
	open.Close()
	close(over)
	settles("a stopped proxy leaves nothing", files0, goroutines0)
}

// It is not parallel, because it takes all descriptors of the process.
func TestOutOfDescriptors(t *testing.T) {
	p, f := startOne(t, nil)
	established := p.open().reaches(f)
	var late [3]int
	for i := range late {
		var err error
		late[i], err = syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer syscall.Close(late[i])
		limit := syscall.NsecToTimeval(int64(lab.WaitTimeout))
		syscall.SetsockoptTimeval(late[i], syscall.SOL_SOCKET, syscall.SO_RCVTIMEO, &limit)
	}
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 200, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	var taken []*os.File
	giveBack := func() {
		for _, f := range taken {
			f.Close()
		}
		syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old)
	}
	defer giveBack()
	p.forward.carriers.release()
	for f, err := os.Open(os.DevNull); err == nil; f, err = os.Open(os.DevNull) {
		taken = append(taken, f)
	}
	for _, fd := range late {
		to := &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: int(p.listen.Port())}
		err := error(syscall.EINTR)
		for err == syscall.EINTR {
			err = syscall.Connect(fd, to)
		}
		for err == nil || err == syscall.EINTR || err == syscall.EISCONN {
			_, err = syscall.Read(fd, make([]byte, 1))
		}
		if err != syscall.ECONNRESET {
			t.Fatalf("a new client got %v", err)
		}
	}
	p.awaitLog("no file descriptors left")
	established.lives()

	// A probe that cannot be made says nothing about the upstream.
	syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: old.Max})
	prober := newProber(upstream{spec: configOf(t, f.URL).Servers[0], probe: f.addr()})
	prober.probe(t.Context(), probeRequest{began: time.Now()}, func(s probeResult) {
		if s.final && !s.localFailure {
			t.Errorf("a probe without a descriptor: %+v", s)
		}
	})
	prober.close()
	giveBack()
	p.open().reaches(f).lives()
}
