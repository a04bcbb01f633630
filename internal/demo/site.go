package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/agent"
	"twok/internal/failover"
)

// The ports are the same at each address.
const (
	clientPort = "12379"
	peerPort   = "12380"
	healthPort = "17380"
	storePort  = "17379"
)

// address returns a loopback address made from the process ID, so that demos do not collide.
func address(host int) string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", pid>>8&0xff, pid&0xff, host)
}

// site is one member with its agent.
type site struct {
	name   string
	here   string // the address of its programs
	there  string // the address that the other site knows: it leads through the link
	client *clientv3.Client
	status agent.Status // as last seen; empty while the agent does not answer

	agent *exec.Cmd
	ended chan error // gets the agent's end
	trace string     // the file of its decisions
	read  int        // so many bytes of it were read
}

func (s *site) is(p failover.Phase) bool { return s.status.Role == p.String() }

func (s *site) url(port string) string { return "http://" + s.here + ":" + port }

// start starts a site's agent, which starts etcd. Both end with ctx, or with this program.
func (d *demo) start(ctx context.Context, s *site) error {
	var members []string
	for _, x := range d.sites {
		members = append(members, x.name+"=http://"+x.there+":"+peerPort)
	}
	dir := filepath.Join(d.Dir, s.name)
	s.trace = dir + ".trace"
	cmd := exec.CommandContext(ctx, d.Twok, "agent", "--data-dir", dir,
		"--client-url", s.url(clientPort), "--peer-url", s.url(peerPort),
		"--health-listen", s.here+":"+healthPort, "--trace", s.trace,
		"--arbiter", d.Arbiter, "--claim-after", d.ClaimAfter.String(),
		"--", d.Etcd, "--name", s.name, "--data-dir", dir,
		"--listen-client-urls", s.url(clientPort), "--listen-peer-urls", s.url(peerPort),
		"--advertise-client-urls", "http://"+s.there+":"+clientPort,
		"--initial-advertise-peer-urls", "http://"+s.there+":"+peerPort,
		"--initial-cluster", strings.Join(members, ","))
	log, err := os.OpenFile(dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, d.env
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	s.agent = cmd
	started := make(chan error)
	d.programs.Go(func() error {
		defer log.Close()
		runtime.LockOSThread() // Pdeathsig comes when the thread ends that started the process
		err := cmd.Start()
		started <- err
		if err == nil {
			s.ended <- cmd.Wait()
		}
		return nil
	})
	return <-started
}

// environment returns this program's environment without the settings of a real pair's agent and
// etcd. The arbiter's credentials stay if the user named an arbiter.
func environment(arbiter bool) []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		credential := arbiter && strings.HasPrefix(v, "TWOK_ARBITER_")
		return strings.HasPrefix(v, "ETCD_") || strings.HasPrefix(v, "TWOK_") && !credential
	})
}

// kill ends agent and etcd at once, as a power failure does.
func (s *site) kill() error {
	etcd := s.status.Etcd.PID
	if etcd == 0 {
		return fmt.Errorf("the agent of %s does not know its etcd's process", s.name)
	}
	err := s.agent.Process.Kill()
	<-s.ended
	return errors.Join(err, syscall.Kill(etcd, syscall.SIGKILL))
}

// step is one event that the demo prints.
type step struct {
	at               time.Time
	site, kind, text string
}

// steps are those of an agent, by the phase that begins.
var steps = map[string]step{
	failover.Leaderless.String(): {kind: "no-leader", text: "no leader any more"},
	failover.Stopping.String():   {kind: "claim", text: "claim-after is over: etcd is being stopped"},
	failover.Appending.String():  {kind: "named", text: "the store names it as the survivor"},
	failover.Alone.String():      {kind: "lead", text: "leads alone"},
	failover.Lost.String():       {kind: "lost", text: "sees that the other one continued without it"},
	failover.CatchingUp.String(): {kind: "learner", text: "comes back as a learner and catches up"},
	failover.Promoting.String():  {kind: "equal", text: "has every write, and the hashes are equal"},
}

// news are the steps that the agent's trace has got since the last call.
func (s *site) news() (news []step, err error) {
	trace, err := os.ReadFile(s.trace)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // the agent has just been started
	}
	if err != nil {
		return nil, err
	}
	whole := bytes.LastIndexByte(trace, '\n') + 1
	for line := range bytes.Lines(trace[s.read:whole]) {
		var x struct {
			At       int64
			From, To string
		}
		if err := json.Unmarshal(line, &x); err != nil {
			return nil, fmt.Errorf("%s: %w", s.trace, err)
		}
		if next, ok := steps[x.To]; ok && x.From != x.To {
			next.at, next.site = time.Unix(0, x.At), s.name
			news = append(news, next)
		}
	}
	s.read = whole
	return news, nil
}
