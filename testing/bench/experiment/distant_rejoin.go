package experiment

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"twok/arbiter"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// distantRejoin measures a rejoin over slow links: its time, its traffic, and what it costs the survivor.
func distantRejoin() Experiment {
	return Experiment{
		Name:  "distant-rejoin",
		About: "a member rejoins after a partition, by links, keys, the kB that it missed, and whether it has its disk; bbr is with its disk and that congestion control",
		Cases: []string{"cities-0-600-kept", "far-0-600-kept", "lossy-0-600-kept", "lossy-0-600-bbr",
			"cities-300000-600-kept", "cities-900000-600-kept", "cities-300000-0-wiped", "cities-900000-0-wiped"},
		Namespaces: true,
		DataSet:    true,
		Batch:      10,
		Programs:   []Program{Twok},
		Run:        runDistantRejoin,
		Table: func(s Summary) string {
			table := "| Links, keys, kB missed, disk | etcd | Runs | Partition → first write | Link healed → whole | Traffic " +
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
	o, rest, err := distantPair(s.Case)
	if err != nil {
		return err
	}
	missed, err := strconv.Atoi(rest[0])
	if err != nil {
		return err
	}
	o.BBR = rest[len(rest)-1] == "bbr"
	ctx, cancel := context.WithTimeout(ctx, time.Duration(5+5*n)*time.Minute)
	defer cancel()
	return s.withCluster(ctx, o, true, func(c *cluster.Cluster, _ string) error {
		for range n {
			values, err := partitionAndRejoin(ctx, c, missed, rest[len(rest)-1] == "wiped")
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

func partitionAndRejoin(ctx context.Context, c *cluster.Cluster, missedKB int, wiped bool) (map[string]float64, error) {
	before, err := c.WaitWhole(ctx, nil)
	if err != nil {
		return nil, err
	}
	if err := c.CutLink(); err != nil {
		return nil, err
	}
	cut := time.Now()
	survivor, err := survivorOf(ctx, c.Cluster)
	if err != nil {
		return nil, err
	}
	v := map[string]float64{"failover": time.Since(cut).Seconds()}
	cl, err := c.Site(survivor).Client()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	prefix := "/missed/" + arbiter.NewID() + "/"
	for i := range missedKB {
		if err := fill(ctx, cl, prefix+strconv.Itoa(i), 1, 1000); err != nil {
			return nil, err
		}
	}
	if loser := c.Site(lab.Other(survivor)); wiped {
		if err := errors.Join(loser.Kill(), os.RemoveAll(loser.DataDir), loser.Start()); err != nil {
			return nil, err
		}
	}
	w, err := startGapWriter(ctx, c, survivor)
	if err != nil {
		return nil, err
	}
	defer w.Stop()
	if err := errors.Join(c.Count(), c.HealLink()); err != nil {
		return nil, err
	}
	healed := time.Now()
	after, err := c.WaitWhole(ctx, nil)
	if err != nil {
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
	if after.Generation != before.Generation+1 {
		return nil, fmt.Errorf("one partition led from generation %d to %d", before.Generation, after.Generation)
	}
	return v, w.audit(ctx, c, v)
}
