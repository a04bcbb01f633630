package lab

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Binary returns the path of the pinned etcd of a release line ("3.7").
func Binary(t testing.TB, minor string) string {
	t.Helper()
	if path, ok := binaries.Load(minor); ok {
		return path.(string)
	}
	b, err := Etcd(t.Context(), minor, os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	binaries.Store(minor, b.Etcd)
	return b.Etcd
}

var binaries sync.Map // paths by release line, because each cache lookup runs the go command

// Versions are the release lines that a test runs on: all of them, or with -short the newest.
func Versions() []string {
	if testing.Short() {
		return Minors[len(Minors)-1:]
	}
	return Minors
}

// Long leaves a test to make test-full: it takes long, or needs a server beside etcd.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("make test-full runs this")
	}
}

// Missing ends a test whose prerequisite this machine lacks; remedy says what to install. The test
// fails in the step of a tier, which sets TWOK_GATE. Elsewhere it is skipped.
func Missing(t testing.TB, remedy string) {
	t.Helper()
	if os.Getenv("TWOK_GATE") != "" {
		t.Fatal(remedy)
	}
	t.Skip(remedy)
}

// EachVersion runs f in a subtest for each of Versions.
func EachVersion(t *testing.T, f func(t *testing.T, minor string)) {
	for _, v := range Versions() {
		t.Run(v, func(t *testing.T) { f(t, v) })
	}
}

// FreeAddress returns an unused HOST:PORT on loopback. It is reserved until this process exits.
func FreeAddress(t testing.TB) string {
	t.Helper()
	ports, err := Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	return address("127.0.0.1", ports[0])
}

// Node is one etcd member that a test starts and ends itself, with short election timeouts. All of
// its processes end with the test.
type Node struct {
	Member
	Log string // the file with etcd's output

	t       testing.TB
	procs   *Processes
	started *[]*Process // shared with the copies that At returns
}

// NewNode is the only member of a new cluster. It does not run yet.
func NewNode(t testing.TB, minor string, flags ...string) *Node {
	t.Helper()
	return NewNodes(t, minor, 1, flags...)[0]
}

// NewNodes are n members of a new cluster, called a, b and so on. None runs yet.
func NewNodes(t testing.TB, minor string, n int, flags ...string) []*Node {
	t.Helper()
	bin := Binary(t, minor)
	root := t.TempDir() // before the processes, because cleanups run in reverse order
	ports, err := Ports(2 * n)
	if err != nil {
		t.Fatal(err)
	}
	procs, err := NewProcesses(nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := procs.Close(); err != nil {
			t.Error(err)
		}
	})
	var nodes []*Node
	var initial []Member
	for i := range n {
		name := string(rune('a' + i))
		dir := filepath.Join(root, name)
		x := &Node{t: t, procs: procs, started: new([]*Process), Log: filepath.Join(dir, "etcd.log"), Member: Member{
			Program: bin, Name: name, DataDir: filepath.Join(dir, "data"), Timing: Fast, Flags: flags,
			ClientURL: "http://" + address("127.0.0.1", ports[2*i]), PeerURL: "http://" + address("127.0.0.1", ports[2*i+1]),
		}}
		if err := os.MkdirAll(x.DataDir, 0o700); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("the end of %s's log:\n%s", x.Name, x.Tail())
			}
		})
		nodes = append(nodes, x)
		initial = append(initial, x.Member)
	}
	for _, x := range nodes {
		x.Initial = initial
	}
	return nodes
}

// At is the same member with another data directory; both have the same ports.
func (n *Node) At(dir string) *Node {
	x := *n
	x.DataDir = dir
	return &x
}

// Tail is the end of etcd's log.
func (n *Node) Tail() string {
	b, err := os.ReadFile(n.Log)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-4000):])
}

func (n *Node) start(argv ...string) *Process {
	n.t.Helper()
	x, err := n.procs.Start(n.Name, n.Log, nil, argv...)
	if err != nil {
		n.t.Fatal(err)
	}
	*n.started = append(*n.started, x)
	return x
}

// Start starts etcd as a child of the test, with more flags at the end of its command line.
func (n *Node) Start(more ...string) *Process {
	n.t.Helper()
	return n.start(n.Command(more...)...)
}

// StartOrphan starts etcd from a shell that exits, so that it is orphaned as by a killed agent.
func (n *Node) StartOrphan(more ...string) (pid int) {
	n.t.Helper()
	file := filepath.Join(n.t.TempDir(), "pid")
	n.start(append([]string{"sh", "-c", `file=$0; "$@" </dev/null & echo $! >"$file"`, file}, n.Command(more...)...)...).Wait()
	b, err := os.ReadFile(file)
	if err != nil {
		n.t.Fatal(err)
	}
	if _, err := fmt.Sscan(string(b), &pid); err != nil {
		n.t.Fatalf("a process ID in %q: %v", b, err)
	}
	return pid
}

// StartLoop runs etcd under a shell that starts it again at once whenever it ends, as a kubelet
// without back-off would.
func (n *Node) StartLoop(more ...string) {
	n.t.Helper()
	n.start(append([]string{"sh", "-c", `while :; do "$@"; done`, "sh"}, n.Command(more...)...)...)
}

// Kill ends everything that was started for this member by SIGKILL, and waits for it.
func (n *Node) Kill() {
	n.t.Helper()
	if err := n.procs.Kill(n.Name); err != nil {
		n.t.Fatal(err)
	}
	for _, x := range *n.started {
		x.Wait() // a process looks dead while some of its threads still hold its files
	}
}

// Client returns a client of this member alone, which is closed when the test ends.
func (n *Node) Client() *clientv3.Client {
	n.t.Helper()
	cfg, err := n.TLS.Client()
	if err != nil {
		n.t.Fatal(err)
	}
	c, err := Dial(n.ClientURL, cfg)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { c.Close() })
	return c
}

// Serving waits until the member answers a linearizable read, and returns a client of it.
func (n *Node) Serving() *clientv3.Client {
	n.t.Helper()
	c := n.Client()
	if err := WaitServing(Context(n.t), c, nil); err != nil {
		n.t.Fatal(err)
	}
	return c
}

// ClientPortClosed says that nobody listens on the client port.
func (n *Node) ClientPortClosed() bool {
	c, err := net.Dial("tcp", strings.TrimPrefix(n.ClientURL, "http://"))
	if err == nil {
		c.Close()
	}
	return err != nil
}

// Freeze stops a process with SIGSTOP, and waits until all of its threads have stopped.
func Freeze(t testing.TB, pid int) {
	t.Helper()
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	Until(t, fmt.Sprintf("process %d has stopped", pid), func() bool {
		tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		if err != nil || len(tasks) == 0 {
			t.Fatalf("process %d: %v, %d threads", pid, err, len(tasks))
		}
		for _, task := range tasks {
			if b, err := os.ReadFile(task); err != nil || !strings.Contains(string(b), ") T ") {
				return false
			}
		}
		return true
	})
}
