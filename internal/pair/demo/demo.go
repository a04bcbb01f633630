package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"twok/arbiter/httpcas"
	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/linkproxy"
	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
)

const restartBoth = "restart-both" // the one cut after which nobody has to claim

// Cuts are the faults that separate the sites: traffic between them stalls, or they are killed.
var Cuts = []string{
	"link", "kill-leader", "kill-follower", "one-way-to-leader", "one-way-to-follower", restartBoth,
}

var (
	// ErrNotWhole means that nobody took over in time, or the pair did not become whole.
	ErrNotWhole = errors.New("the pair did not recover")
	// ErrAudit means that the audit found something, or could not be done.
	ErrAudit = errors.New("the audit failed, which must never happen")
)

// Config is what a run needs.
type Config struct {
	Twok     string // the program
	Etcd     Etcd
	External bool   // a loop runs etcd, and not its agent
	Dir      string // an empty directory for data, logs and traces
	Arbiter  string // URL of the pair's record; empty: in a store of the demo's own
	Cut      string // one of Cuts
	Rounds   int
	Live     bool // the agents have --takeover live

	ClaimAfter, HeadStart time.Duration // of the agents
	Election              time.Duration // of etcd; its heartbeat is a tenth

	Out, Events io.Writer // the timeline for people, and as JSON lines
}

// demo is one run. Only one goroutine changes its fields.
type demo struct {
	Config
	env      []string // of the agents
	programs *errgroup.Group
	sites    [2]*site
	network  *linkproxy.Network
	writes   writes
	audited  findings // by the last round

	round           Round
	killed, stalled []*site         // by the cut; what is sent to a stalled site waits
	began           time.Time       // of the run
	cut, heal       time.Time       // zero: not yet in this round
	logged          map[string]bool // by site and kind: the steps since the cut, each printed once

	lastEventTime float64 // keeps the times of the events from going backwards
	eventsErr     error
	statusAt      time.Time
	statusAcked   int
}

// Run injects a fault into a pair, heals it, and checks every write. The result is as far as it
// got. When it returns, nothing of it runs any more.
func Run(ctx context.Context, cfg Config) (r Result, err error) {
	ctx, end := context.WithCancel(ctx)
	d := &demo{Config: cfg, env: environment(cfg.Arbiter != ""),
		network: linkproxy.NewNetwork(), began: time.Now(), statusAt: time.Now()}
	defer d.network.Close()
	d.programs, ctx = errgroup.WithContext(ctx)
	r = Result{EtcdVersion: d.Etcd.Version, Cut: d.Cut, Rounds: []Round{},
		ClaimAfter: d.ClaimAfter.Seconds(), HeadStart: d.HeadStart.Seconds()}
	defer func() {
		r.Arbiter = d.Arbiter
		if err != nil {
			d.logStep(step{at: time.Now(), kind: "failed", text: err.Error(), detail: true})
		}
		end()
		err = errors.Join(err, d.programs.Wait(), d.eventsErr)
	}()
	if err := runStages(ctx, d.startPair, d.untilWhole); err != nil {
		return r, err
	}
	for n := 1; n <= d.Rounds; n++ {
		d.round = Round{Round: n}
		d.cut = time.Time{}
		d.heal = time.Time{}
		d.logged = map[string]bool{}
		all := []stage{d.startWrites, d.injectFault, d.untilWritten, d.healFault, d.untilWhole, d.audit}
		if d.Cut == restartBoth {
			all[2], all[3] = d.healFault, d.untilWritten
		}
		if err = runStages(ctx, all...); err != nil {
			d.round.Error = err.Error()
		}
		r.add(d.round)
		if err != nil {
			return r, err
		}
	}
	d.logStep(step{at: time.Now(), kind: "done", generation: r.Generation, detail: d.Rounds == 1,
		text: fmt.Sprintf("nothing was lost; at most %.2f s from the fault to the first write, and "+
			"%.2f s from a heal to whole", *r.FirstWrite, *r.WholeAfterHeal)})
	// This is faster than to end ctx, because a stopping etcd first looks for a successor.
	return r, errors.Join(d.sites[0].kill(), d.sites[1].kill())
}

type stage func(context.Context) error

func runStages(ctx context.Context, stages ...stage) error {
	for _, do := range stages {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return nil
}

// waitTimeout limits each wait of the demo.
func (d *demo) waitTimeout() time.Duration { return 5*time.Minute + 3*d.ClaimAfter }

// startPair starts the store, the link and both sites.
func (d *demo) startPair(ctx context.Context) error {
	d.logAction("start", "two etcds %s and their agents, claim-after %s", d.Etcd.Version, d.ClaimAfter)
	if d.Arbiter == "" {
		store, err := httpcas.NewServer(filepath.Join(d.Dir, "store"))
		if err != nil {
			return err
		}
		l, err := net.Listen("tcp", address(5)+":"+storePort)
		if err != nil {
			return errors.Join(err, store.Close())
		}
		d.programs.Go(func() error { return store.Serve(ctx, l, 10*time.Second, log.Default()) })
		d.Arbiter = "http://" + l.Addr().String() + "/pair"
	}
	for i, name := range []string{"a", "b"} {
		d.sites[i] = &site{name: name, localHost: address(1 + i), linkHost: address(3 + i),
			ended: make(chan error, 1)}
	}
	for _, s := range d.sites {
		for _, port := range []string{clientPort, peerPort} {
			if err := d.link(s, port); err != nil {
				return err
			}
		}
		var err error
		s.client, err = new(etcdapi.Dialer).Client(s.url(clientPort))
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { s.client.Close() })
	}
	return errors.Join(d.start(ctx, d.sites[0]), d.start(ctx, d.sites[1]))
}

// link leads the other site to one port of s.
func (d *demo) link(s *site, port string) error {
	l, err := net.Listen("tcp", s.linkHost+":"+port)
	if err != nil {
		return err
	}
	_, err = d.network.LinkOn(d.other(s).name, s.name, l, linkproxy.To(s.localHost+":"+port))
	return err
}

func (d *demo) other(s *site) *site {
	if s == d.sites[0] {
		return d.sites[1]
	}
	return d.sites[0]
}

func (d *demo) untilWhole(ctx context.Context) error {
	a, b := &d.sites[0].status, &d.sites[1].status
	err := d.until(ctx, "the pair is whole", func() bool {
		return a.Armed && a.Whole && b.Armed && b.Whole && a.Generation == b.Generation
	})
	if err != nil {
		return err
	}
	if !d.heal.IsZero() {
		d.round.WholeAfterHeal = new(time.Since(d.heal).Seconds())
		d.round.Generation = a.Generation
	}
	d.logStep(step{at: time.Now(), kind: "whole", generation: a.Generation,
		text: fmt.Sprintf("both members could take over, generation %d", a.Generation)})
	return nil
}

func (d *demo) startWrites(ctx context.Context) error {
	d.writes.start(ctx, d.sites)
	return d.pause(ctx, time.Second)
}

func (d *demo) injectFault(ctx context.Context) (err error) {
	leader, follower := d.sites[0], d.sites[1]
	err = d.until(ctx, "one member leads the other one", func() bool {
		if follower.is(failover.Leading) {
			leader, follower = follower, leader
		}
		return leader.is(failover.Leading) && follower.is(failover.Following)
	})
	if err != nil {
		return err
	}
	affected := map[string][]*site{
		"link": d.sites[:], "one-way-to-leader": {leader}, "one-way-to-follower": {follower},
		restartBoth: d.sites[:], "kill-leader": {leader}, "kill-follower": {follower},
	}[d.Cut]
	what := ""
	switch d.Cut {
	case "link":
		d.stalled = affected
		what = "the network between a and b is partitioned"
	case "one-way-to-leader", "one-way-to-follower":
		d.stalled = affected
		what = "traffic to " + affected[0].name + " stalls"
	case restartBoth:
		d.killed = affected
		what = "etcd and agent of both sites are killed"
	default:
		d.killed = affected
		what = "etcd and agent of " + affected[0].name + " are killed"
	}
	d.round.Leader = leader.name
	d.logAction("cut", "%s; %s leads", what, leader.name)
	for _, s := range d.stalled {
		d.network.Cut(d.other(s).name, s.name)
	}
	for _, s := range d.killed {
		err = errors.Join(err, s.kill())
	}
	d.cut = time.Now()
	return err
}

// untilWritten waits for a write that began after the cut. A survivor is then alone for a while.
func (d *demo) untilWritten(ctx context.Context) error {
	written := func() bool { return d.round.FirstWrite != nil }
	err := d.until(ctx, "a write is acknowledged again", written)
	if err != nil || d.Cut == restartBoth {
		return err
	}
	if err := d.pause(ctx, 2*time.Second); err != nil {
		return err
	}
	d.logTakeover()
	return nil
}

// logTakeover notes which way the survivor took. It is printed only if the user asked for live.
func (d *demo) logTakeover() {
	for _, s := range d.sites {
		if d.round.Survivor == nil || *d.round.Survivor != s.name {
			continue
		}
		t := s.status.LastTakeover
		d.round.Takeover = t.Way
		text := "etcd was restarted: " + t.Detail
		if t.Way == "live" {
			text = fmt.Sprintf("etcd was not restarted: process %d leads alone", s.status.Etcd.PID)
		}
		d.logStep(step{at: time.Now(), site: s.name, kind: "takeover", text: text, detail: !d.Live})
	}
}

// healFault undoes the cut.
func (d *demo) healFault(ctx context.Context) (err error) {
	if d.killed == nil {
		d.logAction("heal", "the network is restored")
	} else {
		d.logAction("heal", "the killed processes are restarted")
	}
	d.heal = time.Now()
	d.network.HealAll()
	for _, s := range d.killed {
		err = errors.Join(err, d.start(ctx, s))
	}
	return err
}

func (d *demo) audit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.waitTimeout())
	defer cancel()
	f, err := d.writes.audit(ctx, d.sites)
	for unavailable(err) && d.pause(ctx, time.Second) == nil {
		f, err = d.writes.audit(ctx, d.sites)
	}
	r := &d.round
	if err != nil {
		r.Audit = "not checked: " + err.Error()
		return fmt.Errorf("%w: %w", ErrAudit, err)
	}
	r.Acked = f.acked - d.audited.acked
	r.Unknown = f.unknown - d.audited.unknown
	r.Lost = f.lost
	r.HashesEqual = f.equal
	r.Audit = f.String()
	d.audited = f
	d.logAction("audit", "%s", f)
	if f.lost > 0 || !f.equal {
		return fmt.Errorf("%w: %s", ErrAudit, f)
	}
	return nil
}

func (d *demo) pause(ctx context.Context, t time.Duration) error {
	end := time.Now().Add(t)
	return d.until(ctx, "", func() bool { return time.Now().After(end) })
}

// until polls the agents and prints their steps until done is true. what names that condition.
func (d *demo) until(ctx context.Context, what string, done func() bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, d.waitTimeout(),
		fmt.Errorf("%w: timed out after %s waiting until %s", ErrNotWhole, d.waitTimeout(), what))
	defer cancel()
	for {
		for _, s := range d.sites {
			select {
			case err := <-s.ended:
				return errors.Join(context.Cause(ctx),
					fmt.Errorf("%w: the agent of %s exited: %v", ErrNotWhole, s.name, err))
			default:
			}
			s.status, s.statusErr = agent.FetchStatus(ctx, s.localHost+":"+healthPort)
		}
		if err := d.logNewSteps(); err != nil {
			return err
		}
		if done() {
			return nil
		}
		d.emitStatus(what)
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			a, b := d.sites[0].status, d.sites[1].status
			return fmt.Errorf("%w; a: %s: %s; b: %s: %s",
				context.Cause(ctx), a.Reason, a.Remedy, b.Reason, b.Remedy)
		}
	}
}
