package experiment

import (
	"context"
	"fmt"
	"time"

	"twok/testing/lab"
)

// rest measures the agents of a whole pair, with their own defaults, beside a light load.
func rest() Experiment {
	return Experiment{
		Name:     "rest",
		About:    "memory and CPU of the agents of a whole pair, over a minute",
		Cases:    []string{"whole"},
		Programs: []Program{Twok},
		Run: func(ctx context.Context, s *Session, _ int) error {
			ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
			defer cancel()
			return s.onLoopback(ctx, lab.Config{Mode: lab.External}, false,
				func(c *lab.Cluster) error { return s.atRest(ctx, c) })
		},
		Table: func(s Summary) string {
			table := "| etcd | Runs | Agent | Private memory | RSS | CPU, % of one |\n" +
				"|---|---|---|---|---|---|\n"
			for _, c := range s.Of("rest") {
				for _, site := range lab.Sites {
					v := func(name string) Dist { return c.Values[site+"_"+name] }
					table += fmt.Sprintf("| %s | %s | %s | %.2f MB, %.2f MB | %s | %.2f |\n",
						c.Etcd, runs(c), site, v("private").P50/1e6, v("most_private").Max/1e6,
						megabytes(v("rss")), 100*v("cpu").P50)
				}
			}
			return table
		},
	}
}

func (s *Session) atRest(ctx context.Context, c *lab.Cluster) error {
	w, err := lab.StartWriter(lab.WriterConfig{Clients: 2, Pause: 100 * time.Millisecond,
		Endpoints: []string{c.Site("a").ClientURL, c.Site("b").ClientURL}})
	if err != nil {
		return err
	}
	defer w.Stop()
	// Memory is sampled every second, because it grows and shrinks.
	samples := map[string][]lab.Usage{}
	begun := time.Now()
	for second := range 61 {
		if err := sleepUntil(ctx, begun.Add(time.Duration(second)*time.Second)); err != nil {
			return err
		}
		for _, site := range lab.Sites {
			u, err := lab.UsageOf(c.Site(site).AgentPID())
			if err != nil {
				return err
			}
			samples[site] = append(samples[site], u)
		}
	}
	values := map[string]float64{}
	for site, all := range samples {
		var private []float64
		for _, u := range all {
			private = append(private, float64(u.RSSAnon))
		}
		first, last, d := all[0], all[len(all)-1], distribution(private)
		values[site+"_private"], values[site+"_most_private"] = d.P50, d.Max
		values[site+"_rss"] = float64(last.RSS)
		values[site+"_cpu"] = (last.CPU - first.CPU).Seconds() / time.Since(begun).Seconds()
	}
	return s.Add(values, nil)
}
