package experiment

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// takeover compares both ways of the takeover with three plain members.
func takeover() Experiment {
	return Experiment{
		Name:  "takeover",
		About: "a partition, and the loss of the leader's site: by links, keys, --takeover and claim-after, and three members",
		Cases: []string{"cities-0-live-5s", "cities-300000-live-5s", "cities-900000-live-5s",
			"cities-300000-restart-5s", "cities-300000-live-1s", "cities-300000-three"},
		Namespaces: true,
		DataSet:    true,
		Batch:      10,
		Programs:   []Program{Twok},
		Run:        runTakeover,
		Table: func(s Summary) string {
			var table strings.Builder
			table.WriteString("| Links, keys, way, claim-after | etcd | Runs | Partition → first write " +
				"| Loss → first write | Acknowledged writes lost |\n|---|---|---|---|---|---|\n")
			for _, c := range s.Of("takeover") {
				v := c.Values
				fmt.Fprintf(&table, "| %s | %s | %s | %s | %s | %.0f of %.0f |\n", c.Case, c.Etcd, runs(c),
					seconds(v["partition"]), seconds(v["loss"]), v["lost"].Sum, v["acked"].Sum)
			}
			return table.String()
		},
	}
}

func runTakeover(ctx context.Context, s *Session, n int) error {
	o, rest, err := distantPair(s.Case)
	if err != nil {
		return err
	}
	way := rest[0]
	if way == "three" {
		o = cluster.Options{Links: o.Links, Keys: o.Keys, TLS: true, Members: 3}
	} else {
		o.AgentFlags = append(o.AgentFlags, "--takeover", way, "--claim-after", rest[1])
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(5+3*n)*time.Minute)
	defer cancel()
	return s.withCluster(ctx, o, true, func(c *cluster.Cluster, _ string) error {
		for range n {
			values := map[string]float64{}
			err := timeSiteLoss(ctx, c, way, values)
			// A leader steps down only after 1 to 2 s, so with 1 s the survivor is not known beforehand.
			if err == nil && way != "three" && rest[1] != "1s" {
				err = timePartition(ctx, c, way, values)
			}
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

func timeSiteLoss(ctx context.Context, c *cluster.Cluster, way string, v map[string]float64) error {
	leader, err := leaderInACity(ctx, c)
	if err != nil {
		return err
	}
	site := c.Site(leader)
	v["loss"], err = downtime(ctx, c, lab.Other(leader), way, site.Kill, site.Start, v)
	return err
}

func timePartition(ctx context.Context, c *cluster.Cluster, way string, v map[string]float64) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	v["partition"], err = downtime(ctx, c, leader, way, c.CutLink, c.HealLink, v)
	return err
}

// downtime returns the longest gap between writes at the survivor in a fault, and undoes the fault.
// It is an error if the takeover went another way.
func downtime(ctx context.Context, c *cluster.Cluster, survivor, way string,
	fault, undo func() error, v map[string]float64) (float64, error) {
	w, err := startGapWriter(ctx, c, survivor)
	if err != nil {
		return 0, err
	}
	defer w.Stop()
	if err := fault(); err != nil {
		return 0, err
	}
	if err := w.written(ctx); err != nil {
		return 0, err
	}
	gap := w.takeGap()
	if way != "three" {
		h, err := c.Site(survivor).Health(ctx)
		if err != nil {
			return 0, err
		}
		if h.LastTakeover.Way != way {
			return 0, fmt.Errorf("%s took over by %+v, and not by %s", survivor, h.LastTakeover, way)
		}
	}
	if err := errors.Join(undo(), voting(ctx, c, lab.Other(survivor))); err != nil {
		return 0, err
	}
	return gap.Seconds(), w.audit(ctx, c, v)
}
