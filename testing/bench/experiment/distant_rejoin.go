package experiment

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"twok/arbiter"
	"twok/testing/chaos/history"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// distantRejoin measures a rejoin over slow links: its time, its traffic, and what it costs the survivor.
func distantRejoin() Experiment {
	return Experiment{
		Name:  "distant-rejoin",
		About: "a member comes back after a partition in which it has missed 600 kB: by links and keys",
		Cases: []string{"cities-0-pair", "cities-0-three", "cities-300000-pair", "cities-300000-three",
			"cities-900000-pair", "cities-900000-three", "far-0-pair", "far-0-three",
			"lossy-0-pair", "lossy-0-pair-bbr", "lossy-0-three", "cities-300000-pair-wiped"},
		Namespaces: true,
		DataSet:    true,
		Batch:      10,
		Programs:   []Program{Twok},
		Run:        runDistantRejoin,
		Table: func(s Summary) string {
			table := "| Links, keys | etcd | Runs | Partition → first write | Link healed → whole | Traffic " +
				"| The survivor's longest gap |\n|---|---|---|---|---|---|---|\n"
			for _, c := range s.Of("distant-rejoin") {
				v := c.Values
				table += fmt.Sprintf("| %s | %s | %s | %s | %s | %s | %s |\n", c.Case, c.Etcd, runs(c),
					seconds(v["failover"]), seconds(v["whole"]), megabytes(v["bytes"]), seconds(v["gap"]))
			}
			return table
		},
	}
}

func runDistantRejoin(ctx context.Context, s *Session, n int) error {
	d, err := parseDistant(s.Case)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(5+5*n)*time.Minute)
	defer cancel()
	return s.withCluster(ctx, d.Options, true, func(c *cluster.Cluster, _ string) error {
		for range n {
			values, err := d.partitionAndRejoin(ctx, c)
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

// missedKB is what is written during a partition, in writes of 1 kB.
const missedKB = 600

// partitionAndRejoin cuts the follower's site off from the other members.
func (d distantCase) partitionAndRejoin(ctx context.Context,
	c *cluster.Cluster) (map[string]float64, error) {
	survivor, err := leaderInACity(ctx, c)
	if err != nil {
		return nil, err
	}
	loser := lab.Other(survivor)
	before, err := d.takeovers(c)
	if err != nil {
		return nil, err
	}
	w, err := startGapWriter(ctx, c, survivor)
	if err != nil {
		return nil, err
	}
	defer w.Stop()
	for _, other := range c.Members() {
		if other != loser {
			err = errors.Join(err, c.Partition(loser, other))
		}
	}
	cut := time.Now()
	err = errors.Join(err, sleepUntil(ctx, cut.Add(time.Second)), w.written(ctx))
	if err != nil {
		return nil, err
	}
	v := map[string]float64{"failover": w.takeGap().Seconds()}
	if err := writeMissed(ctx, c.Site(survivor)); err != nil {
		return nil, err
	}
	if site := c.Site(loser); d.wiped {
		if err := errors.Join(site.Kill(), os.RemoveAll(site.DataDir), site.Start()); err != nil {
			return nil, err
		}
	}
	// TCP's back-off grows with the partition, so each one lasts equally long.
	if err := errors.Join(sleepUntil(ctx, cut.Add(8*time.Second)), c.Count(), c.HealAll()); err != nil {
		return nil, err
	}
	w.takeGap()
	healed := time.Now()
	if err := voting(ctx, c, loser); err != nil {
		return nil, err
	}
	v["whole"] = time.Since(healed).Seconds()
	there, err := c.Crossed("a", "b")
	back, berr := c.Crossed("b", "a")
	if err := errors.Join(err, berr, sleepUntil(ctx, time.Now().Add(2*time.Second))); err != nil {
		return nil, err
	}
	v["bytes"] = float64(there + back)
	v["gap"] = w.takeGap().Seconds()
	after, err := d.takeovers(c)
	if err == nil && after > before+1 {
		err = fmt.Errorf("one partition has cost %d takeovers", after-before)
	}
	return v, errors.Join(err, w.audit(ctx, c, v))
}

func (d distantCase) takeovers(c *cluster.Cluster) (int, error) {
	if d.way == "" {
		return 0, nil
	}
	claims, err := c.Claims()
	return len(slices.DeleteFunc(claims, func(c history.Claim) bool { return !c.Won })), err
}

// writeMissed has many writes in flight, because three members need a round trip for each.
func writeMissed(ctx context.Context, at *lab.Site) error {
	cl, err := at.Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	prefix := "/missed/" + arbiter.NewID() + "/"
	var g errgroup.Group
	g.SetLimit(100)
	for i := range missedKB {
		g.Go(func() error { return fill(ctx, cl, prefix+strconv.Itoa(i), 1, 1000) })
	}
	return g.Wait()
}
