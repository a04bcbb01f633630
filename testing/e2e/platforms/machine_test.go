package platforms

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	"twok/internal/pair/agent"
	"twok/testing/lab"
)

var waitTimeout = flag.Duration("patience", lab.WaitTimeout, "ends a wait")

func TestMain(m *testing.M) { os.Exit(lab.RunParallel(m, 4)) }

const arbiterURL = "http://10.9.0.3:7379/pair"

// machine has its own network, processes and /etc/hosts. Its files are below root.
type machine struct {
	t          *testing.T
	name, ip   string
	root       string
	init       int // the first process, as the test sees it
	other      *machine
	tls        *tls.Config // of the test's clients
	client     string      // a URL of its etcd, from inside
	data       string      // etcd's data directory
	claimAfter string      // empty: the tests' own
}

// machines are two sites, and a third place that switches between them and has the arbiter.
func machines(t *testing.T) (a, b *machine) {
	lab.Long(t)
	if os.Geteuid() != 0 {
		lab.Missing(t, "the namespaces need root")
	}
	if err := lab.OnPath(t.Context(), os.Stderr, "ip"); err != nil {
		lab.Missing(t, err.Error())
	}
	t.Parallel()
	a, b, c := boot(t, "a", "10.9.0.1"), boot(t, "b", "10.9.0.2"), boot(t, "c", "10.9.0.3")
	a.other, b.other = b, a
	c.sh("ip link add switch type bridge; ip addr add 10.9.0.3/24 dev switch; ip link set switch up")
	for _, m := range []*machine{a, b} {
		out, err := exec.Command("nsenter", "--net", "-t", fmt.Sprint(c.init), "ip", "link", "add",
			"to-"+m.name, "type", "veth", "peer", "name", "eth0", "netns", fmt.Sprint(m.init),
		).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		c.sh("ip link set to-" + m.name + " master switch up")
		m.sh("ip addr add " + m.ip + "/24 dev eth0; ip link set eth0 up")
		m.sh("mount --bind " + m.write("hosts", "127.0.0.1 localhost\n"+
			"10.9.0.1 a.headless\n10.9.0.2 b.headless\n{ip} service\n") + " /etc/hosts")
	}
	c.start("arbiter", nil, lab.Twok(t), "arbiter", "serve", "--listen", c.ip+":7379", "--dir", "store")
	return a, b
}

func boot(t *testing.T, name, ip string) *machine {
	m := &machine{t: t, name: name, ip: ip, root: t.TempDir(), client: "http://127.0.0.1:2379"}
	// The shell ends with its input, so also with a killed test, and the kernel then ends the rest.
	cmd := exec.Command("sh", "-ec", "mount --make-rprivate /; mount -t proc proc /proc; "+
		"ip link set lo up; echo; read -r _")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET}
	in, err := cmd.StdinPipe()
	m.must(err)
	out, err := cmd.StdoutPipe()
	m.must(err)
	if err := cmd.Start(); err != nil {
		lab.Missing(t, "no namespaces: "+err.Error())
	}
	t.Cleanup(func() {
		in.Close()
		cmd.Wait()
		for _, log := range []string{"agent", "etcd"} {
			if text := m.log(log); t.Failed() && text != "" {
				t.Logf("the end of %s's %s log:\n%s", name, log, text[max(0, len(text)-2500):])
			}
		}
	})
	_, err = out.Read(make([]byte, 1))
	m.must(err)
	m.init = cmd.Process.Pid
	return m
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatalf("%s: %v", m.name, err)
	}
}

// expand fills in {name}, {ip} and {root}.
func (m *machine) expand(text string) string {
	return strings.NewReplacer("{name}", m.name, "{ip}", m.ip, "{root}", m.root).Replace(text)
}

func (m *machine) words(text string) []string { return strings.Fields(m.expand(text)) }

func (m *machine) write(name, text string) string {
	path := filepath.Join(m.root, name)
	m.must(os.MkdirAll(filepath.Dir(path), 0o700))
	m.must(os.WriteFile(path, []byte(m.expand(text)), 0o700))
	return path
}

func (m *machine) log(name string) string {
	b, _ := os.ReadFile(filepath.Join(m.root, name+".log")) // there is none before the start
	return string(b)
}

func (m *machine) command(env []string, argv ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", slices.Concat([]string{"-t", fmt.Sprint(m.init),
		"--net", "--pid", "--mount", "env", "-C", m.root}, argv)...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH")}, env...)
	return cmd
}

func (m *machine) sh(script string) {
	m.t.Helper()
	if out, err := m.command(nil, "sh", "-ec", script).CombinedOutput(); err != nil {
		m.t.Fatalf("%s: %s: %v: %s", m.name, script, err, out)
	}
}

// start runs a program until stop is called or the machine ends. stop kills its process group.
func (m *machine) start(log string, env []string, argv ...string) (stop func()) {
	f, err := os.OpenFile(filepath.Join(m.root, log+".log"),
		os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	m.must(err)
	defer f.Close()
	cmd := m.command(env, slices.Concat([]string{"setsid", "sh", "-c",
		`echo $$ >` + log + `.pid; exec "$@"`, "sh"}, argv)...)
	cmd.Stdout, cmd.Stderr = f, f
	m.must(cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	return func() {
		m.sh("kill -KILL -$(cat " + log + ".pid)")
		<-ended
	}
}

// unit starts etcd again whenever it ends, as systemd or a kubelet does.
func (m *machine) unit(env []string, argv ...string) (stop func()) {
	return m.start("etcd", env,
		append([]string{"sh", "-c", `while :; do "$@"; sleep 0.3; done`, "sh"}, argv...)...)
}

func (m *machine) agent(env []string, more ...string) (stop func()) {
	return m.start("agent", env, append([]string{lab.Twok(m.t), "agent", "--arbiter", arbiterURL,
		"--claim-after", cmp.Or(m.claimAfter, "3s"), "--health-listen", ":7380"}, more...)...)
}

// twok runs a command to its end.
func (m *machine) twok(env []string, args ...string) (output string, code int) {
	cmd := m.command(append(env, "TWOK_ARBITER="+arbiterURL), append([]string{lab.Twok(m.t)}, args...)...)
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

// dial connects from inside the machine.
func (m *machine) dial(ctx context.Context, addr string) (conn net.Conn, err error) {
	addr = strings.Replace(addr, m.name+".headless", "127.0.0.1", 1) // this process has other hosts
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so the thread ends with this goroutine
		var ns *os.File
		if ns, err = os.Open(fmt.Sprintf("/proc/%d/ns/net", m.init)); err != nil {
			return
		}
		defer ns.Close()
		if err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err == nil {
			conn, err = new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}()
	<-done
	return conn, err
}

// etcd calls f with a client of the machine's etcd until it succeeds.
func (m *machine) etcd(what string, f func(context.Context, *clientv3.Client) error) {
	m.t.Helper()
	m.eventually(what, func(ctx context.Context) error { return m.once(ctx, f) })
}

func (m *machine) once(ctx context.Context, f func(context.Context, *clientv3.Client) error) error {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{m.client}, TLS: m.tls,
		Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(m.dial)}})
	if err != nil {
		return err
	}
	defer c.Close()
	return f(ctx, c)
}

func (m *machine) put(key string) {
	m.t.Helper()
	m.etcd("write "+key, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, key, "written")
		return err
	})
}

func (m *machine) has(keys ...string) {
	m.t.Helper()
	for _, key := range keys {
		m.etcd("read "+key, func(ctx context.Context, c *clientv3.Client) error {
			get, err := c.Get(ctx, key)
			if err == nil && get.Count != 1 {
				m.t.Fatalf("%s has lost %s", m.name, key)
			}
			return err
		})
	}
}

func (m *machine) eventually(what string, f func(context.Context) error) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), *waitTimeout)
	defer cancel()
	m.must(lab.Retry(ctx, what, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		err := f(ctx)
		if err != nil {
			time.Sleep(100 * time.Millisecond)
		}
		return err
	}))
}

// until waits until the agent's status is as wanted.
func (m *machine) until(what string, ok func(agent.Status) bool) (st agent.Status) {
	m.t.Helper()
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return m.dial(ctx, addr)
		}}}
	m.eventually(what, func(context.Context) error {
		resp, err := client.Get("http://127.0.0.1:7380/health")
		if err != nil {
			return err
		}
		st = agent.Status{}
		err = errors.Join(json.NewDecoder(resp.Body).Decode(&st), resp.Body.Close())
		if err == nil && !ok(st) {
			err = fmt.Errorf("%s, %s: %s; %q", st.Role, st.Reason, st.Remedy, st.Warnings)
		}
		return err
	})
	return st
}

func whole(a *machine, generation uint64) {
	a.t.Helper()
	for _, m := range []*machine{a, a.other} {
		m.until("armed", func(st agent.Status) bool {
			return st.Armed && st.Generation >= generation && len(st.Checks) > 0
		})
	}
}

// partition drops what the sites send to each other, and returns the one that takes over.
func partition(a *machine) (survivor *machine, heal func()) {
	for _, m := range []*machine{a, a.other} {
		m.sh("ip route add blackhole " + m.other.ip)
	}
	was := a.until("a status", func(agent.Status) bool { return true }).Generation
	st := a.until("a takeover", func(st agent.Status) bool {
		return st.Generation > was && (st.Role == "alone" || st.Role == "lost")
	})
	if survivor = a; st.Role == "lost" {
		survivor = a.other
	}
	return survivor, func() {
		for _, m := range []*machine{a, a.other} {
			m.sh("ip route del blackhole " + m.other.ip)
		}
	}
}
