package experiment

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"twok/arbiter"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// handOver restarts the members in turn, and measures the longest time without a write.
func handOver() Experiment {
	return Experiment{
		Name:       "hand-over",
		About:      "a member with --on-stop hand-over is restarted under eight writers, by data size",
		Cases:      []string{"1MB", "500MB"},
		Namespaces: true,
		Batch:      10,
		Programs:   []Program{Twok},
		Run:        runHandOver,
		Table: func(s Summary) string {
			table := "| Data | etcd | Runs | Longest gap | Stop takes | Bytes on the link for the rejoin " +
				"| Acknowledged writes lost |\n|---|---|---|---|---|---|---|\n"
			for _, c := range s.Of("hand-over") {
				v := c.Values
				table += fmt.Sprintf("| %s | %s | %s | %s | %s | %s | %.0f of %.0f |\n", c.Case, c.Etcd, runs(c),
					seconds(v["gap"]), seconds(v["stop"]), megabytes(v["bytes"]), v["lost"].Sum, v["acked"].Sum)
			}
			return table
		},
	}
}

func runHandOver(ctx context.Context, s *Session, n int) error {
	size, err := strconv.Atoi(strings.TrimSuffix(s.Case, "MB"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	o := cluster.Options{Mode: "supervise",
		AgentFlags: append([]string{"--claim-after", "5s", "--on-stop", "hand-over"}, agentDefaults...)}
	return s.withCluster(ctx, o, true, func(c *cluster.Cluster, leader string) error {
		cl, err := c.Site(leader).Client()
		if err != nil {
			return err
		}
		if err := errors.Join(fill(ctx, cl, "/fill/", size*100, 10_000), cl.Close()); err != nil {
			return err
		}
		for i := range n {
			values, err := restart(ctx, c, i%2 == 0)
			if err == nil {
				err = s.Add(values, nil)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// restart stops the leader or the follower, starts it again, and waits until the pair is whole. The
// writers use both members, and give a write up after a second.
func restart(ctx context.Context, c *cluster.Cluster, leader bool) (map[string]float64, error) {
	if _, err := c.WaitWhole(ctx, nil); err != nil {
		return nil, err
	}
	site, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	if !leader {
		site = lab.Other(site)
	}
	var last time.Time
	var gap time.Duration
	w, err := lab.StartWriter(lab.WriterConfig{
		Endpoints: []string{c.Site("a").ClientURL, c.Site("b").ClientURL},
		Prefix:    "/" + arbiter.NewID() + "/", Pause: 20 * time.Millisecond,
		OnAck: func(string, int64) {
			if !last.IsZero() {
				gap = max(gap, time.Since(last))
			}
			last = time.Now()
		},
	})
	if err != nil {
		return nil, err
	}
	defer w.Stop()
	if err := sleepUntil(ctx, time.Now().Add(time.Second)); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := c.Site(site).Stop(); err != nil {
		return nil, err
	}
	values := map[string]float64{"stop": time.Since(began).Seconds()}
	if err = c.Count(); err == nil {
		err = errors.Join(sleepUntil(ctx, time.Now().Add(time.Second)), c.Site(site).Start())
	}
	if err == nil {
		_, err = c.WaitWhole(ctx, nil)
	}
	if err != nil {
		return nil, err
	}
	there, err := c.Crossed("a", "b")
	back, berr := c.Crossed("b", "a")
	if err = errors.Join(err, berr); err != nil {
		return nil, err
	}
	w.Stop()
	r, err := lab.Audit(ctx, w, c.AuditMembers())
	values["gap"], values["bytes"] = gap.Seconds(), float64(there+back)
	values["acked"], values["lost"] = float64(r.Acked), float64(r.LostKeys)
	if err == nil && !r.OK() {
		err = fmt.Errorf("the audit failed: %s", r)
	}
	return values, err
}
