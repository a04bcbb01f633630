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

// takeover compares both ways of the takeover in a partition. distant does so for a lost site.
func takeover() Experiment {
	return Experiment{
		Name:  "takeover",
		About: "a partition: by links, keys and --takeover",
		Cases: []string{"cities-0-restart", "cities-0-live", "cities-300000-restart", "cities-300000-live",
			"cities-900000-restart", "cities-900000-live"},
		Namespaces: true,
		DataSet:    true,
		Batch:      10,
		Programs:   []Program{Twok},
		Run:        runTakeover,
		Table: func(s Summary) string {
			var table strings.Builder
			table.WriteString("| Links, keys, way | etcd | Runs | Partition → first write " +
				"| Acknowledged writes lost |\n|---|---|---|---|---|\n")
			for _, c := range s.Of("takeover") {
				v := c.Values
				fmt.Fprintf(&table, "| %s | %s | %s | %s | %.0f of %.0f |\n", c.Case, c.Etcd, runs(c),
					seconds(v["partition"]), v["lost"].Sum, v["acked"].Sum)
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
	o.AgentFlags = append(o.AgentFlags, "--takeover", way)
	ctx, cancel := context.WithTimeout(ctx, time.Duration(5+3*n)*time.Minute)
	defer cancel()
	return s.withCluster(ctx, o, true, func(c *cluster.Cluster, _ string) error {
		for range n {
			values := map[string]float64{}
			if err := timePartition(ctx, c, way, values); err != nil {
				return err
			}
			if err := s.Add(values, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

// timePartition notes the longest gap between writes at the leader, and heals the link.
func timePartition(ctx context.Context, c *cluster.Cluster, way string, v map[string]float64) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	w, err := startGapWriter(ctx, c, leader)
	if err != nil {
		return err
	}
	defer w.Stop()
	if err := c.CutLink(); err != nil {
		return err
	}
	if err := w.written(ctx); err != nil {
		return err
	}
	v["partition"] = w.takeGap().Seconds()
	err = errors.Join(checkWay(ctx, c, leader, way), c.HealLink(), voting(ctx, c, lab.Other(leader)))
	if err != nil {
		return err
	}
	return w.audit(ctx, c, v)
}

// checkWay fails if the last takeover went another way.
func checkWay(ctx context.Context, c *cluster.Cluster, survivor, way string) error {
	h, err := c.Site(survivor).Health(ctx)
	if err == nil && h.LastTakeover.Way != way {
		return fmt.Errorf("%s took over by %+v, and not by %s", survivor, h.LastTakeover, way)
	}
	return err
}
