package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Site is one member's site: its etcd, its agent and etcd's restarter. The methods that start or
// stop processes are not safe for concurrent use.
type Site struct {
	Name    string
	Dir     string // the site's directory
	DataDir string // etcd's --data-dir

	ClientURL, PeerURL                     string // the real ports: local clients and the agent
	AdvertisedClientURL, AdvertisedPeerURL string // through the network: the other site
	HealthURL                              string // the agent's health endpoint

	EtcdLog, AgentLog, Trace string // files

	c         *Cluster
	overrides siteOverrides
	health    string
	arbiter   string
	restarter *restarter // mode External
	etcd      *Process   // mode Plain
	agent     *Process
}

// Processes returns the cluster's processes. Those of this site are marked with its name.
func (s *Site) Processes() *Processes { return s.c.procs }

// EtcdArgs is the command line of the site's etcd, its program first.
func (s *Site) EtcdArgs() []string {
	cfg := s.c.cfg
	bin := cfg.Etcd
	if b, ok := cfg.EtcdOf[s.Name]; ok {
		bin = b
	}
	if s.overrides.etcd.Etcd != "" {
		bin = s.overrides.etcd
	}
	m := s.member(bin)
	if cfg.AdvertiseLocalhost {
		m.AdvertisedClientURL += "," + s.c.sites[Other(s.Name)].ClientURL
	}
	for _, name := range s.c.names {
		m.Initial = append(m.Initial, s.c.sites[name].member(bin))
	}
	return m.Command(append(slices.Clone(cfg.EtcdFlags), s.overrides.etcdFlags...)...)
}

func (s *Site) member(bin Binaries) Member {
	return Member{
		Program: bin.Etcd, Name: s.Name, DataDir: s.DataDir, ClientURL: s.ClientURL, PeerURL: s.PeerURL,
		AdvertisedClientURL: s.AdvertisedClientURL, AdvertisedPeerURL: s.AdvertisedPeerURL,
		Timing: s.c.cfg.Timing, TLS: s.c.cfg.TLS,
	}
}

// AgentArgs is the command line of the site's agent, its program first.
func (s *Site) AgentArgs() []string {
	cfg := s.c.cfg
	args := []string{
		cfg.Twok, "agent",
		"--data-dir", s.DataDir,
		"--client-url", s.ClientURL,
		"--peer-url", s.PeerURL,
		"--trace", s.Trace,
		"--health-listen", s.health,
	}
	if !s.overrides.noArbiterFlag {
		args = append(args, "--arbiter", s.arbiter)
	}
	if cfg.BackUp {
		args = append(args, "--backup", s.arbiter)
	}
	for _, f := range []struct {
		name string
		d    time.Duration
	}{{"--claim-after", cfg.ClaimAfter}, {"--head-start", cfg.HeadStart}, {"--tick", cfg.Tick}} {
		if f.d != 0 {
			args = append(args, f.name, f.d.String())
		}
	}
	if cfg.Timing != Default && s.Mode() != Supervise { // a supervising agent reads it from etcd's flags
		args = append(args, "--election-timeout", cfg.Timing.Election.String())
	}
	if s.overrides.takeover != "" {
		args = append(args, "--takeover", s.overrides.takeover)
	}
	args = append(args, cfg.TLS.agentFlags()...)
	args = append(append(args, cfg.AgentFlags...), s.overrides.agentFlags...)
	if s.Mode() == Supervise {
		args = append(append(args, "--"), s.EtcdArgs()...)
	}
	return args
}

func (s *Site) runEtcd() (*Process, error) {
	return s.c.procs.Start(s.Name, s.EtcdLog, nil, s.EtcdArgs()...)
}

// Start starts what is not running: etcd (or its restarter) and the agent.
func (s *Site) Start() error {
	return errors.Join(s.StartEtcd(), s.StartAgent())
}

// StartEtcd starts etcd, or lets the restarter do so. In mode Supervise it does nothing, because
// the agent starts etcd.
func (s *Site) StartEtcd() error {
	switch s.Mode() {
	case External:
		s.restarter.setPaused(false)
	case Plain:
		if s.etcd.Alive() {
			return nil
		}
		x, err := s.runEtcd()
		if err != nil {
			return err
		}
		s.etcd = x
	}
	return nil
}

// StartAgent starts the agent, in every mode but Plain.
func (s *Site) StartAgent() error {
	if s.c.cfg.Mode == Plain || s.agent.Alive() {
		return nil
	}
	x, err := s.c.procs.Start(s.Name, s.AgentLog, append(slices.Clone(s.c.cfg.AgentEnv), s.overrides.agentEnv...), s.AgentArgs()...)
	if err != nil {
		return err
	}
	s.agent = x
	return nil
}

// Kill ends everything of the site at once by SIGKILL. Start brings it back.
func (s *Site) Kill() error {
	if s.restarter != nil {
		s.restarter.setPaused(true)
	}
	if err := s.c.procs.Kill(s.Name); err != nil {
		return err
	}
	s.reap()
	return nil
}

// Stop stops the agent and then etcd with SIGTERM. What is left after 20 seconds gets SIGKILL.
func (s *Site) Stop() error {
	if s.restarter != nil {
		s.restarter.setPaused(true)
	}
	s.StopAgent()
	return s.StopEtcd()
}

// StopAgent ends the agent by SIGTERM.
func (s *Site) StopAgent() { s.agent.End(syscall.SIGTERM, 20*time.Second) }

// KillAgent ends the agent alone by SIGKILL.
func (s *Site) KillAgent() { s.agent.End(syscall.SIGKILL, time.Minute) }

// AgentAlive says whether the agent runs.
func (s *Site) AgentAlive() bool { return s.agent.Alive() }

// AgentPID is the agent's process, 0 if it does not run.
func (s *Site) AgentPID() int {
	if !s.agent.Alive() {
		return 0
	}
	return s.agent.PID()
}

// EtcdPID is the process that runs the site's etcd program, 0 if there is none.
func (s *Site) EtcdPID() (int, error) {
	pids, err := s.c.procs.Marked(s.Name)
	if err != nil {
		return 0, err
	}
	program := s.EtcdArgs()[0]
	for _, pid := range pids {
		// A wrapper that execs etcd is etcd by then.
		exe, err := os.Readlink(filepath.Join("/proc", strconv.Itoa(pid), "exe"))
		if err == nil && (exe == program || filepath.Base(exe) == "etcd") {
			return pid, nil
		}
	}
	return 0, nil
}

// SignalEtcd sends sig to the site's etcd. It is an error if none is running.
func (s *Site) SignalEtcd(sig syscall.Signal) error {
	pid, err := s.EtcdPID()
	if err != nil {
		return err
	}
	if pid == 0 {
		return fmt.Errorf("send %s to the etcd of %s: it does not run", sig, s.Name)
	}
	return syscall.Kill(pid, sig)
}

// StopEtcd ends etcd by SIGTERM and waits; after 20 s by SIGKILL. The restarter,
// or a supervising agent, starts it again unless it was paused or stopped.
func (s *Site) StopEtcd() error { return s.endEtcd(syscall.SIGTERM) }

// KillEtcd is StopEtcd by SIGKILL.
func (s *Site) KillEtcd() error { return s.endEtcd(syscall.SIGKILL) }

func (s *Site) endEtcd(sig syscall.Signal) error {
	pid, err := s.EtcdPID()
	if err != nil {
		return err
	}
	if pid == 0 {
		// An etcd that is just starting or ending has no environment by which it can be found.
		own := s.etcd
		if s.Mode() == External {
			own = s.restarter.running()
		}
		own.End(sig, 20*time.Second)
		return nil
	}
	send := func(sig syscall.Signal) error {
		if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("send %s to the etcd of %s: %w", sig, s.Name, err)
		}
		return nil
	}
	if err := send(sig); err != nil {
		return err
	}
	deadline := time.Now().Add(20 * time.Second)
	for !isDead(filepath.Join("/proc", strconv.Itoa(pid))) {
		if time.Now().After(deadline) {
			if err := send(syscall.SIGKILL); err != nil {
				return err
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	s.reap()
	return nil
}

// reap waits until those processes of the site that have exited are reaped.
func (s *Site) reap() {
	for _, x := range []*Process{s.etcd, s.agent} {
		if x != nil && isDead(filepath.Join("/proc", strconv.Itoa(x.PID()))) {
			<-x.Done
		}
	}
}

// PauseRestarter keeps the restarter of mode External from starting etcd again.
func (s *Site) PauseRestarter() { s.restarter.setPaused(true) }

// Client is a client of this member's real client port alone. The caller closes it.
func (s *Site) Client() (*clientv3.Client, error) {
	cfg, err := s.c.cfg.TLS.Client()
	if err != nil {
		return nil, err
	}
	return Dial(s.ClientURL, cfg)
}

// WaitServing waits until the member answers a linearizable read.
func (s *Site) WaitServing(ctx context.Context) error {
	cl, err := s.Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	return WaitServing(ctx, cl, s.etcd)
}

// lastLine is the end of a log, for messages.
func lastLine(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	if fi, err := f.Stat(); err == nil && fi.Size() > 4096 {
		f.Seek(-4096, io.SeekEnd)
	}
	data, _ := io.ReadAll(f)
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	return lines[len(lines)-1]
}

// Arbiter is the URL under which this site reaches the record.
func (s *Site) Arbiter() string { return s.arbiter }
