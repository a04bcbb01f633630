package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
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
	name      string
	localHost string // the address of its programs
	linkHost  string // the address that the other site knows: it leads through the link
	client    *clientv3.Client
	status    agent.Status // as last seen; empty while the agent does not answer
	statusErr error        // why it does not

	killEtcd func() // nil if the agent runs etcd

	agent       *exec.Cmd
	ended       chan error // gets the agent's end
	trace       string     // the file of its decisions
	traceOffset int        // so many bytes of it were read
}

func (s *site) is(p failover.Phase) bool { return s.status.Phase() == p }

func (s *site) url(port string) string { return "http://" + s.localHost + ":" + port }

// start starts a site's agent and etcd. Both end with ctx, or with this program.
func (d *demo) start(ctx context.Context, s *site) (err error) {
	var members []string
	for _, x := range d.sites {
		members = append(members, x.name+"=http://"+x.linkHost+":"+peerPort)
	}
	dir := filepath.Join(d.Dir, s.name)
	s.trace = dir + ".trace"
	agent := []string{d.Twok, "agent", "--data-dir", dir,
		"--client-url", s.url(clientPort), "--peer-url", s.url(peerPort),
		"--health-listen", s.localHost + ":" + healthPort, "--trace", s.trace, "--arbiter", d.Arbiter,
		"--claim-after", d.ClaimAfter.String(), "--head-start", d.HeadStart.String(),
		"--election-timeout", d.Election.String()}
	if d.Live {
		agent = append(agent, "--takeover", "live")
	}
	if d.Rounds > 1 { // losses every few seconds would hold each promotion down for longer
		agent = append(agent, "--hold-down", "0")
	}
	etcd := []string{d.Etcd.Path, "--name", s.name, "--data-dir", dir,
		"--listen-client-urls", s.url(clientPort), "--listen-peer-urls", s.url(peerPort),
		"--advertise-client-urls", "http://" + s.linkHost + ":" + clientPort,
		"--initial-advertise-peer-urls", "http://" + s.linkHost + ":" + peerPort,
		"--initial-cluster", strings.Join(members, ","),
		"--election-timeout", fmt.Sprint(d.Election.Milliseconds()),
		"--heartbeat-interval", fmt.Sprint(d.Election.Milliseconds() / 10)}
	if d.External {
		d.keepRunning(ctx, s, dir+".etcd.log", etcd)
	} else {
		agent = slices.Concat(agent, []string{"--"}, etcd)
	}
	s.agent, err = d.launch(ctx, dir+".log", agent, syscall.SIGTERM, s.ended)
	return err
}

// keepRunning starts etcd whenever it has ended, as a kubelet would, until the site is killed.
func (d *demo) keepRunning(ctx context.Context, s *site, log string, etcd []string) {
	ctx, stop := context.WithCancel(ctx)
	stopped := make(chan struct{})
	s.killEtcd = func() { stop(); <-stopped }
	d.programs.Go(func() error {
		defer close(stopped)
		for ended := make(chan error, 1); ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			if _, err := d.launch(ctx, log, etcd, syscall.SIGKILL, ended); err == nil {
				<-ended
			} else if ctx.Err() == nil {
				return err
			}
		}
		return nil
	})
}

// launch starts a program, which gets the signal when ctx or this program ends.
func (d *demo) launch(ctx context.Context, logFile string, argv []string, signal syscall.Signal,
	ended chan<- error) (*exec.Cmd, error) {
	log, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Env = d.env
	cmd.Cancel = func() error { return cmd.Process.Signal(signal) }
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: signal}
	started := make(chan error)
	d.programs.Go(func() error {
		defer log.Close()
		runtime.LockOSThread() // Pdeathsig comes when the thread ends that started the process
		err := cmd.Start()
		started <- err
		if err == nil {
			ended <- cmd.Wait()
		}
		return nil
	})
	return cmd, <-started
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
	if s.killEtcd != nil {
		s.killEtcd()
		return err
	}
	return errors.Join(err, syscall.Kill(etcd, syscall.SIGKILL))
}
