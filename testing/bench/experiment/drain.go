package experiment

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"twok/testing/lab"
)

// drains takes a member out of service again and again while clients write at both.
func drains() Experiment {
	return Experiment{
		Name:     "drain",
		About:    "twok drain of the leader or the follower: the longest time without an acknowledged write",
		Cases:    []string{"leader", "follower"},
		Batch:    10,
		Programs: []Program{Twok},
		Run:      runDrains,
		Table: func(s Summary) string {
			var b strings.Builder
			b.WriteString("| Drained | etcd | Runs | Longest time without an acknowledged write (median, maximum) | The command (median, maximum) | Lost |\n|---|---|---|---|---|---|\n")
			for _, c := range s.Of("drain") {
				fmt.Fprintf(&b, "| the %s | %s | %s | %s | %s | %.0f |\n", c.Case, c.Etcd, runs(c), seconds(c.Values["gap"]), seconds(c.Values["took"]), c.Values["lost"].Max)
			}
			return b.String()
		},
	}
}

// gaps keeps the longest time between two acknowledgements since it was asked last.
type gaps struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

func (g *gaps) take(now time.Time) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	d := max(g.longest, now.Sub(g.last))
	g.longest = 0
	return d
}

func (g *gaps) ack(string, int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if !g.last.IsZero() {
		g.longest = max(g.longest, now.Sub(g.last))
	}
	g.last = now
}

func runDrains(ctx context.Context, s *Session, n int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	c, err := lab.NewCluster(lab.Config{Dir: s.Dir, Etcd: s.Bin, Mode: lab.Supervise, Twok: s.Program(Twok)})
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, c.Close()); err == nil {
			err = errors.Join(os.RemoveAll(c.Site("a").DataDir), os.RemoveAll(c.Site("b").DataDir))
		}
	}()
	if err := c.Start(ctx); err != nil {
		return err
	}
	if _, err := c.WaitWhole(ctx, nil); err != nil {
		return err
	}
	var g gaps
	urls := []string{c.Site("a").ClientURL, c.Site("b").ClientURL}
	w, err := lab.StartWriter(lab.WriterConfig{Endpoints: urls, Clients: 8, Pause: 10 * time.Millisecond, OnAck: g.ack})
	if err != nil {
		return err
	}
	defer w.Stop()
	for i := range n {
		leaves, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		if s.Case == "follower" {
			leaves = lab.Other(leaves)
		}
		sleepUntil(ctx, time.Now().Add(3*time.Second))
		idle := g.take(time.Now()) // of the last return, and of the pair at rest
		sleepUntil(ctx, time.Now().Add(2*time.Second))
		idle = min(idle, g.take(time.Now()))
		began := time.Now()
		if err := s.twok(ctx, i, "drain", "--arbiter", c.Arbiter, "--endpoints", strings.Join(urls, ","), leaves); err != nil {
			return err
		}
		took := time.Since(began)
		sleepUntil(ctx, time.Now().Add(3*time.Second)) // the drained etcd ends a moment later
		gap := g.take(time.Now())
		if err := s.twok(ctx, i, "undrain", "--arbiter", c.Arbiter); err != nil {
			return err
		}
		if _, err := c.WaitWhole(ctx, nil); err != nil {
			return err
		}
		r, err := lab.Audit(ctx, w, c.AuditMembers())
		if err != nil {
			return err
		}
		if err := s.Add(map[string]float64{"gap": gap.Seconds(), "rest": idle.Seconds(), "took": took.Seconds(), "acked": float64(r.Acked), "lost": float64(r.LostKeys)}, nil); err != nil {
			return err
		}
	}
	return nil
}

// twok runs the program, and keeps what it says.
func (s *Session) twok(ctx context.Context, i int, args ...string) error {
	out, err := exec.CommandContext(ctx, s.Program(Twok), args...).CombinedOutput()
	err = errors.Join(err, os.WriteFile(filepath.Join(s.Dir, fmt.Sprintf("%s-%d.txt", args[0], i)), out, 0o644))
	if err != nil {
		return fmt.Errorf("twok %s: %w: %s", args[0], err, out)
	}
	return nil
}
