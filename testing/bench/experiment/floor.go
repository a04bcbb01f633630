package experiment

import (
	"context"
	"fmt"
	"time"

	"twok/arbiter"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// floor compares the shortest failover with three voters, at the same election timeout.
func floor() Experiment {
	clusters := map[string]cluster.Options{
		"three": {Members: 3},
		"twok":  {Mode: "supervise", AgentFlags: []string{"--claim-after", "1s", "--hold-down", "0"}},
	}
	return Experiment{
		Name:       "floor",
		About:      "the leader's site is killed: three members, and a pair with claim-after 1s",
		Cases:      []string{"three", "twok"},
		Namespaces: true,
		Batch:      20,
		Programs:   []Program{Twok},
		Run: func(ctx context.Context, s *Session, n int) error {
			ctx, cancel := context.WithTimeout(ctx, time.Duration(1+n)*time.Minute)
			defer cancel()
			return s.withCluster(ctx, clusters[s.Case], false, func(c *cluster.Cluster, _ string) error {
				for range n {
					gap, err := killLeader(ctx, c, s.Case == "twok")
					if err == nil {
						err = s.Add(map[string]float64{"first_write": gap.Seconds()}, nil)
					}
					if err != nil {
						return err
					}
				}
				return nil
			})
		},
		Table: func(s Summary) string {
			table := "| | etcd | Runs | Loss → first write |\n|---|---|---|---|\n"
			for _, c := range s.Of("floor") {
				table += fmt.Sprintf("| %s | %s | %s | %s |\n",
					c.Case, c.Etcd, runs(c), seconds(c.Values["first_write"]))
			}
			return table
		},
	}
}

// killLeader returns the time from the loss of the leader's site to the next write, and brings the
// site back.
func killLeader(ctx context.Context, c *cluster.Cluster, agents bool) (gap time.Duration, err error) {
	if agents {
		if _, err := c.WaitWhole(ctx, nil); err != nil {
			return 0, err
		}
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return 0, err
	}
	var others []string
	for _, site := range c.Members() {
		if site != leader {
			others = append(others, c.Site(site).ClientURL)
		}
	}
	w, err := lab.StartWriter(lab.WriterConfig{Endpoints: others, Prefix: "/" + arbiter.NewID() + "/",
		Pause: 20 * time.Millisecond, Deadline: 100 * time.Millisecond})
	if err != nil {
		return 0, err
	}
	defer w.Stop()
	if err := sleepUntil(ctx, time.Now().Add(time.Second)); err != nil {
		return 0, err
	}
	lost := time.Now()
	if err := c.Site(leader).Kill(); err != nil {
		return 0, err
	}
	select {
	case at := <-w.NextAck():
		gap = at.Sub(lost)
	case <-ctx.Done():
		return 0, fmt.Errorf("wait for an acknowledged write: %w", ctx.Err())
	}
	if err := c.Site(leader).Start(); err != nil {
		return 0, err
	}
	return gap, c.Site(leader).WaitServing(ctx)
}
