package lab

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// marker is the environment variable that every process of a lab and all its children carry:
// LAB_OF_TWOK=<lab>/<site>. It identifies children that a killed agent left behind. It does not
// begin with TWOK_, because an agent hides such variables from the etcd that it supervises.
const marker = "LAB_OF_TWOK="

// Processes starts processes, and kills all of them on Close. If this program dies first, a guard
// kills them: a shell that waits on the other end of a pipe.
type Processes struct {
	id    string
	place *Place
	guard *exec.Cmd
	pipe  io.WriteCloser

	mu     sync.Mutex
	closed bool
}

const guardScript = `read -r _ && exit 0
for round in 1 2 3 4 5 6 7 8 9 10; do
	for p in /proc/[0-9]*; do
		if tr '\0' '\n' <"$p/environ" 2>/dev/null | grep -q "^$0/"; then kill -9 "${p#/proc/}"; fi
	done
	sleep 0.1
done 2>/dev/null`

// NewProcesses starts the guard. With a place, the processes run in the networks of their sites.
// With nil they run on loopback.
func NewProcesses(place *Place) (*Processes, error) {
	var raw [8]byte
	rand.Read(raw[:])
	p := &Processes{id: hex.EncodeToString(raw[:]), place: place}
	p.guard = exec.Command("sh", "-c", guardScript, marker+p.id)
	p.guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	var err error
	if p.pipe, err = p.guard.StdinPipe(); err != nil {
		return nil, err
	}
	if err := p.guard.Start(); err != nil {
		return nil, fmt.Errorf("start the guard that ends what a killed lab leaves: %w", err)
	}
	return p, nil
}

// Process is one process.
type Process struct {
	Done chan struct{} // closed once the process was reaped
	Log  string        // the file that has its output
	cmd  *exec.Cmd
}

// Start runs argv in a process group of its own. Its output is appended to logPath. site names it
// and all its children, for Kill and Marked.
func (p *Processes) Start(site, logPath string, env []string, argv ...string) (*Process, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, fmt.Errorf("start %s: the lab is closed", argv[0])
	}
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(append(os.Environ(), env...), marker+p.id+"/"+site)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := p.place.in(site, cmd.Start); err != nil {
		return nil, fmt.Errorf("start %s: %w", argv[0], err)
	}
	x := &Process{Done: make(chan struct{}), Log: logPath, cmd: cmd}
	go func() { cmd.Wait(); close(x.Done) }()
	return x, nil
}

// PID is the process ID.
func (x *Process) PID() int { return x.cmd.Process.Pid }

// Alive says whether the process runs; a nil process does not.
func (x *Process) Alive() bool {
	if x == nil {
		return false
	}
	select {
	case <-x.Done:
		return false
	default:
		return true
	}
}

// Wait waits until the process has been reaped, which is a moment after a kill.
func (x *Process) Wait() {
	if x != nil {
		<-x.Done
	}
}

// Succeeded says whether a process that has ended did so with status 0.
func (x *Process) Succeeded() bool { return !x.Alive() && x.cmd.ProcessState.Success() }

// Signal is a no-op for a process that ended.
func (x *Process) Signal(s os.Signal) {
	if x.Alive() {
		x.cmd.Process.Signal(s)
	}
}

// End sends s and waits for the exit. After timeout it sends SIGKILL.
func (x *Process) End(s os.Signal, timeout time.Duration) {
	if !x.Alive() {
		return
	}
	x.Signal(s)
	select {
	case <-x.Done:
	case <-time.After(timeout):
		x.Signal(syscall.SIGKILL)
		<-x.Done
	}
}

// Marked lists the living processes of site; of every site if it is empty.
func (p *Processes) Marked(site string) ([]int, error) {
	want := []byte(marker + p.id + "/" + site)
	dirs, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, dir := range dirs {
		env, err := os.ReadFile(filepath.Join(dir, "environ"))
		if err != nil {
			continue // it has exited, or belongs to another user
		}
		for kv := range bytes.SplitSeq(env, []byte{0}) {
			if bytes.Equal(kv, want) || site == "" && bytes.HasPrefix(kv, want) {
				if pid, err := strconv.Atoi(filepath.Base(dir)); err == nil && !isDead(dir) {
					pids = append(pids, pid)
				}
				break
			}
		}
	}
	return pids, nil
}

// isDead says whether the process with this directory in /proc is a zombie or gone.
func isDead(dir string) bool {
	stat, err := os.ReadFile(filepath.Join(dir, "stat"))
	if err != nil {
		return true
	}
	_, rest, ok := strings.Cut(string(stat), ") ")
	return !ok || rest[0] == 'Z' || rest[0] == 'X'
}

// Kill ends every process of site by SIGKILL, freezing all of them first so
// that none can react to another's death, and waits until they are gone.
func (p *Processes) Kill(site string) error {
	deadline := time.Now().Add(10 * time.Second)
	sent := map[int]bool{}
	for {
		pids, err := p.Marked(site)
		if err != nil {
			return err
		}
		for pid := range sent {
			// An exiting process loses its environment before it is dead, so Marked misses it.
			if isDead(filepath.Join("/proc", strconv.Itoa(pid))) {
				delete(sent, pid)
			}
		}
		if len(pids) == 0 && len(sent) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("processes %v of site %q survive SIGKILL", pids, site)
		}
		for _, s := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
			for _, pid := range pids {
				sent[pid] = true
				if err := syscall.Kill(pid, s); err != nil && !errors.Is(err, syscall.ESRCH) {
					return fmt.Errorf("send %s to process %d: %w", s, pid, err)
				}
			}
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// Close kills everything and the guard.
func (p *Processes) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	err := p.Kill("")
	if err != nil {
		return err // the guard stays and tries again when this program ends
	}
	p.pipe.Write([]byte("done\n"))
	p.pipe.Close()
	p.guard.Wait()
	return nil
}

// restarter keeps a process running as a kubelet would: it restarts it 100 ms after every exit,
// whatever the reason, until it is paused.
type restarter struct {
	start func() (*Process, error)

	mu      sync.Mutex
	paused  bool
	current *Process
	err     error
	wake    chan struct{} // closed and replaced when paused changed
	stop    chan struct{}
	stopped chan struct{}
}

func newRestarter(start func() (*Process, error)) *restarter {
	r := &restarter{start: start, paused: true, wake: make(chan struct{}), stop: make(chan struct{}), stopped: make(chan struct{})}
	go r.run()
	return r
}

func (r *restarter) run() {
	defer close(r.stopped)
	for {
		r.mu.Lock()
		paused, wake := r.paused, r.wake
		if !paused {
			r.current, r.err = r.start() // under the lock: pause waits for it
		}
		x, err := r.current, r.err
		r.mu.Unlock()
		switch {
		case paused:
			select {
			case <-wake:
			case <-r.stop:
				return
			}
			continue
		case err == nil:
			select {
			case <-x.Done:
			case <-r.stop:
				return
			}
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-r.stop:
			return
		}
	}
}

// setPaused pauses or resumes. Once setPaused(true) has returned, nothing more is started.
func (r *restarter) setPaused(p bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.paused != p {
		r.paused = p
		close(r.wake)
		r.wake = make(chan struct{})
	}
}

// running is the process that was started last, nil before the first.
func (r *restarter) running() *Process {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current
}

// close does not end the process.
func (r *restarter) close() {
	r.setPaused(true)
	close(r.stop)
	<-r.stopped
}
