package experiment

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/network"
)

// baselines loses a leader, or the link, in what one could have instead of twok, and with it.
func baselines() Experiment {
	return Experiment{
		Name:       "baselines",
		About:      "the leader's site is killed and returns, or the link is cut: a bare pair, three members, --force-new-cluster with a wiped return, twok",
		Cases:      []string{"bare", "bare-cut-12s", "bare-cut-40s", "three", "force-new-cluster", "twok", "twok-cut-40s"},
		Namespaces: true,
		Programs:   []Program{Twok},
		Run: func(ctx context.Context, s *Session, n int) error {
			ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
			defer cancel()
			switch s.Case {
			case "twok":
				return s.baselineTwok(ctx)
			case "bare-cut-12s":
				return s.baselineCut(ctx, 12*time.Second)
			case "bare-cut-40s":
				return s.baselineCut(ctx, 40*time.Second)
			case "twok-cut-40s":
				return s.baselineWake(ctx, 40*time.Second)
			case "three":
				return s.baselineMembers(ctx, "a", "b", "c")
			}
			return s.baselineMembers(ctx, "a", "b")
		},
		Table: tableBaselines,
	}
}

const (
	away       = 15 * time.Second // from the kill of the leader's site to its start
	claimAfter = 3 * time.Second  // twok's, and the operator's
	fillKeys   = 2000             // there before, of
	fillSize   = 10_000           // bytes each
)

// baseline is what is common to all: what was acknowledged, and when.
type baseline struct {
	w      *lab.Writer
	values map[string]float64
	notes  map[string]string
	lost   time.Time // the fault
	bytes  func() (uint64, error)
	before uint64
}

// load fills the members and lets eight clients write, some 20 times a second each, at these.
func load(ctx context.Context, cls ...*clientv3.Client) (*baseline, error) {
	if err := fill(ctx, cls[0], "/fill/", fillKeys, fillSize); err != nil {
		return nil, err
	}
	var urls []string
	for _, cl := range cls {
		urls = append(urls, cl.Endpoints()...)
	}
	w, err := lab.StartWriter(lab.WriterConfig{Endpoints: urls, Clients: 8, Size: 64, Pause: 50 * time.Millisecond, Deadline: 250 * time.Millisecond})
	if err != nil {
		return nil, err
	}
	sleepUntil(ctx, time.Now().Add(3*time.Second)) // if ctx has ended, what follows fails
	return &baseline{w: w, values: map[string]float64{}, notes: map[string]string{}}, nil
}

// first waits for a write that begins from now on, and notes the time since t.
func (x *baseline) first(ctx context.Context, name string, t time.Time) error {
	select {
	case at := <-x.w.NextAck():
		x.values[name] = at.Sub(t).Seconds()
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for an acknowledged write: %w", ctx.Err())
	}
}

// end stops the clients and looks for what was acknowledged at each member.
func (x *baseline) end(ctx context.Context, members []lab.AuditMember) error {
	x.w.Stop()
	r, err := lab.Audit(ctx, x.w, members)
	x.values["acked"], x.values["lost"] = float64(r.Acked), float64(r.LostKeys)
	return err
}

// back waits until the returned site's member is whole again and notes the time since t and the bytes on its link.
func (x *baseline) back(ctx context.Context, t time.Time, front, back *clientv3.Client, n int) error {
	at, err := redundant(ctx, front, back, n)
	if err != nil {
		return err
	}
	x.values["redundant"] = at.Sub(t).Seconds()
	after, err := x.bytes()
	x.values["bytes"] = float64(after - x.before)
	return err
}

// count makes both directions of a site's link what bytes counts.
func (x *baseline) count(site string, of func(string) (uint64, uint64, error)) (err error) {
	x.bytes = func() (uint64, error) {
		from, to, err := of(site)
		return from + to, err
	}
	x.before, err = x.bytes()
	return err
}

// baselineMembers: etcds alone. The leader's is killed and started again after away.
func (s *Session) baselineMembers(ctx context.Context, names ...string) error {
	return s.withMembers(ctx, names, func(m *members, leader string) error {
		var left []*clientv3.Client // those that survive: nobody's client uses the other one's link
		var survivor *voter
		for _, name := range names {
			if name != leader {
				survivor = m.of[name]
				left = append(left, survivor.cl)
			}
		}
		lost := m.of[leader]
		x, err := load(ctx, left...)
		if err != nil {
			return err
		}
		defer x.w.Stop()
		x.lost = time.Now()
		lost.run.End(syscall.SIGKILL, time.Minute)
		if s.Case == "force-new-cluster" {
			// The operator: is sure after claimAfter that the other site is lost; has everything at hand.
			if err := sleepUntil(ctx, x.lost.Add(claimAfter)); err != nil {
				return err
			}
			survivor.run.End(syscall.SIGTERM, time.Minute)
			if err := survivor.start("--force-new-cluster"); err != nil {
				return err
			}
		}
		if s.Case != "bare" {
			if err := x.first(ctx, "first_write", x.lost); err != nil {
				return err
			}
		}
		if err := sleepUntil(ctx, x.lost.Add(away)); err != nil {
			return err
		}
		if err := x.count(leader, m.net.Bytes); err != nil {
			return err
		}
		begin := time.Now()
		if s.Case == "force-new-cluster" {
			err = lost.readd(ctx, survivor)
		} else {
			err = lost.start()
		}
		if err != nil {
			return err
		}
		if s.Case == "bare" {
			if err := x.first(ctx, "first_after_heal", begin); err != nil {
				return err
			}
			x.values["first_write"] = begin.Sub(x.lost).Seconds() + x.values["first_after_heal"]
		}
		if err := x.back(ctx, begin, survivor.cl, lost.cl, len(names)); err != nil {
			return err
		}
		if err := x.end(ctx, m.audit); err != nil {
			return err
		}
		return s.Add(x.values, x.notes)
	})
}

func sleepUntil(ctx context.Context, t time.Time) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Until(t)):
		return nil
	}
}

// baselineCut: a pair alone, the link cut both ways for some time.
func (s *Session) baselineCut(ctx context.Context, cut time.Duration) error {
	return s.withMembers(ctx, lab.Sites[:], func(m *members, leader string) error {
		a, b := m.of["a"], m.of["b"]
		return s.apart(ctx, cut, leader, link{
			a: a.cl, b: b.cl, logs: []string{a.log, b.log}, audit: m.audit, leader: m.leader,
			cut:  func() error { return m.net.Cut(network.Both("a", "b", network.All)...) },
			heal: func() error { return m.net.Heal("a", "b") },
		})
	})
}

// baselineWake: the same with agents that cannot claim, as the arbiter is away too.
func (s *Session) baselineWake(ctx context.Context, cut time.Duration) error {
	return s.withPair(ctx, "supervise", false, []string{"--claim-after", claimAfter.String()}, func(c *cluster.Cluster, leader string) error {
		a, err := c.Site("a").Client()
		if err != nil {
			return err
		}
		defer a.Close()
		b, err := c.Site("b").Client()
		if err != nil {
			return err
		}
		defer b.Close()
		var rules []network.Rule
		for _, x := range [][2]string{{"a", "b"}, {"a", lab.ArbiterSite}, {"b", lab.ArbiterSite}} {
			rules = append(rules, network.Both(x[0], x[1], network.All)...)
		}
		return s.apart(ctx, cut, leader, link{
			a: a, b: b, logs: []string{c.Site("a").AgentLog, c.Site("b").AgentLog}, audit: c.AuditMembers(), leader: c.Leader,
			cut:  func() error { return c.Cut(rules...) },
			heal: func() error { return c.Heal("a", "b") },
		})
	})
}

// link is what is between the members of a pair, and how they are seen.
type link struct {
	a, b      *clientv3.Client
	cut, heal func() error
	leader    func(context.Context) (string, error)
	logs      []string // of the etcds
	audit     []lab.AuditMember
}

// apart cuts the link for some time. Clients use both members.
func (s *Session) apart(ctx context.Context, cut time.Duration, leader string, l link) error {
	x, err := load(ctx, l.a, l.b)
	if err != nil {
		return err
	}
	defer x.w.Stop()
	x.lost = time.Now()
	if err := l.cut(); err != nil {
		return err
	}
	if err := sleepUntil(ctx, x.lost.Add(cut)); err != nil {
		return err
	}
	if err := l.heal(); err != nil {
		return err
	}
	healed := time.Now()
	if err := x.first(ctx, "first_after_heal", healed); err != nil {
		return err
	}
	x.values["first_write"] = healed.Sub(x.lost).Seconds() + x.values["first_after_heal"]
	now, err := l.leader(ctx)
	if err != nil {
		return err
	}
	x.notes["elected"] = "the follower"
	if now == leader {
		x.notes["elected"] = "the former leader"
	}
	at, err := redundant(ctx, l.a, l.b, 2)
	if err != nil {
		return err
	}
	x.values["redundant"] = at.Sub(healed).Seconds()
	for _, path := range l.logs {
		ev, err := readEvents(path, healed)
		if err != nil {
			return err
		}
		ev.add(x.values)
	}
	x.notes["stale"] = "no"
	if f, ok := x.values["follows"]; ok && f < x.values["elected"] {
		x.notes["stale"] = "yes"
	}
	if err := x.end(ctx, l.audit); err != nil {
		return err
	}
	return s.Add(x.values, x.notes)
}

// baselineTwok: the same with agents.
func (s *Session) baselineTwok(ctx context.Context) error {
	return s.withPair(ctx, "supervise", false, []string{"--claim-after", claimAfter.String()}, func(c *cluster.Cluster, leader string) error {
		lost, survivor := c.Site(leader), c.Site(lab.Other(leader))
		front, err := survivor.Client()
		if err != nil {
			return err
		}
		defer front.Close()
		back, err := lost.Client()
		if err != nil {
			return err
		}
		defer back.Close()
		x, err := load(ctx, front)
		if err != nil {
			return err
		}
		defer x.w.Stop()
		x.lost = time.Now()
		if err := lost.Kill(); err != nil {
			return err
		}
		if err := x.first(ctx, "first_write", x.lost); err != nil {
			return err
		}
		if err := sleepUntil(ctx, x.lost.Add(away)); err != nil {
			return err
		}
		if err := x.count(leader, c.Bytes); err != nil {
			return err
		}
		begin := time.Now()
		if err := lost.Start(); err != nil {
			return err
		}
		if err := x.back(ctx, begin, front, back, 2); err != nil {
			return err
		}
		if _, err := c.WaitWhole(ctx, nil); err != nil {
			return err
		}
		x.values["whole"] = time.Since(begin).Seconds()
		if err := x.end(ctx, c.AuditMembers()); err != nil {
			return err
		}
		return s.Add(x.values, x.notes)
	})
}

func tableBaselines(s Summary) string {
	var b strings.Builder
	b.WriteString("| | etcd | Runs | Fault → first write | Return or heal → first write | Return or heal → full redundancy | Bytes on the returned site's link until then | Acknowledged writes lost |\n|---|---|---|---|---|---|---|---|\n")
	for _, c := range s.Of("baselines") {
		v := c.Values
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | %s | %s | %.0f of %.0f, in %d runs |\n", c.Case, c.Etcd, runs(c), seconds(v["first_write"]), seconds(v["first_after_heal"]),
			seconds(v["redundant"]), megabytes(v["bytes"]), v["lost"].Sum, v["acked"].Sum, v["lost"].NonZero)
	}
	b.WriteString("\n| After the heal | etcd | First message of an election from the other member | Peer stream anew | The former leader was followed once more | Elected | Who |\n|---|---|---|---|---|---|---|\n")
	for _, c := range s.Of("baselines") {
		if v := c.Values; len(c.Notes["elected"]) > 0 {
			fmt.Fprintf(&b, "| %s | %s | %s | %s | %d of %d | %s | %s |\n", c.Case, c.Etcd, seconds(v["heard"]), seconds(v["stream"]), c.Notes["stale"]["yes"], c.Runs, seconds(v["elected"]), tally(c.Notes["elected"]))
		}
	}
	return b.String()
}
