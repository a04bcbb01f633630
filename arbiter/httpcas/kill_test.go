package httpcas

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"math/rand"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/testing/lab"
)

const childDir = "TWOK_TEST_SERVE" // set in the child: the directory to serve

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDir); dir != "" {
		os.Exit(child(dir))
	}
	os.Exit(m.Run())
}

// child serves dir, prints its address, and ends by SIGTERM.
func child(dir string) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	s, err := NewServer(dir)
	if err == nil {
		var l net.Listener
		if l, err = net.Listen("tcp", "127.0.0.1:0"); err == nil {
			fmt.Println(l.Addr())
			err = s.Serve(ctx, l, lab.WaitTimeout, log.New(os.Stderr, "", 0))
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

type process struct {
	cmd  *exec.Cmd
	addr string
}

func startChild(t *testing.T, dir string) process {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childDir+"="+dir)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	addr, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatalf("the child did not start: %v", err)
	}
	return process{cmd, strings.TrimSpace(addr)}
}

// A server killed under a storm of writers loses no acknowledged swap, and
// applies nothing that was refused.
func TestKillUnderStorm(t *testing.T) {
	const rounds, writers = 5, 3
	dir := filepath.Join(t.TempDir(), "arbiter")
	storms := map[string]*arbitertest.Storm{"pair/a": {}, "pair/b": {}}
	for round := range rounds {
		p := startChild(t, dir)
		goal := 30 + rand.Intn(60) // killed in the middle of the storm, wherever that is
		var kill sync.Once
		var killed atomic.Bool
		var wg sync.WaitGroup
		for key, storm := range storms {
			var clients []arbiter.Register
			for range writers {
				clients = append(clients, open(t, "http://"+p.addr+"/"+key))
			}
			wg.Go(func() {
				err := storm.Run(lab.Context(t), clients, func(acked int) bool {
					if acked >= goal {
						kill.Do(func() {
							if err := p.cmd.Process.Kill(); err != nil {
								t.Error(err)
							}
							killed.Store(true)
						})
					}
					return killed.Load()
				})
				if err != nil {
					t.Errorf("round %d, %s: %v", round, key, err)
				}
			})
		}
		wg.Wait()
		if err := p.cmd.Wait(); err == nil || !strings.Contains(err.Error(), "killed") {
			t.Fatalf("the child ended by itself: %v", err)
		}
		p = startChild(t, dir)
		for key, storm := range storms {
			value, _, err := open(t, "http://"+p.addr+"/"+key).Read(t.Context())
			if err == nil {
				err = storm.Check(value)
			}
			if err != nil {
				t.Errorf("round %d, %s: %v", round, key, err)
			}
		}
		if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		if err := p.cmd.Wait(); err != nil {
			t.Errorf("SIGTERM: %v", err)
		}
	}
	for key, storm := range storms {
		t.Logf("%s: %d acknowledged swaps, %d unknown, %d kills", key, storm.Acked(), storm.Doubt(), rounds)
	}
}

func TestServeFinishesRequests(t *testing.T) {
	p := startChild(t, t.TempDir())
	c, err := net.Dial("tcp", p.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	in := bufio.NewReader(c)
	// The server is in the middle of this request when the signal comes.
	io.WriteString(c, "PUT /k HTTP/1.1\r\nHost: x\r\nIf-None-Match: *\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n")
	if line, err := in.ReadString('\n'); err != nil || !strings.Contains(line, "100") {
		t.Fatalf("%q %v", line, err)
	}
	in.ReadString('\n')
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	for { // until it accepts no more
		extra, err := net.Dial("tcp", p.addr)
		if err != nil {
			break
		}
		extra.Close()
		time.Sleep(time.Millisecond)
	}
	io.WriteString(c, "done")
	if line, err := in.ReadString('\n'); err != nil || !strings.Contains(line, "201") {
		t.Errorf("the request going on: %q %v", line, err)
	}
	if err := p.cmd.Wait(); err != nil {
		t.Errorf("exit: %v", err)
	}
}
