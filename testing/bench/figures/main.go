package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"twok/testing/bench/experiment"
	"twok/testing/lab"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	context.AfterFunc(ctx, stop) // a second Ctrl-C ends it at once
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if links := os.Getenv("TWOK_LINKS"); links != "" {
		return fmt.Errorf("these pairs run on loopback, and cannot have the links %s: use make bench-links", links)
	}
	var kinds []string
	for _, k := range lab.CutKinds {
		kinds = append(kinds, string(k))
	}
	fs := flag.NewFlagSet("figures", flag.ContinueOnError)
	twok := fs.String("twok", "bin/twok", "the `program`")
	versions := fs.String("versions", strings.Join(lab.Minors, ","), "etcd's release `lines`")
	cuts := fs.String("cuts", strings.Join(kinds, ","), "`kinds` of cut")
	rounds := fs.Int("rounds", 1, "`rounds` of each")
	more := fs.String("agent", "--claim-after 3s", "`flags` of the agents")
	arbiter := fs.String("arbiter", "", "`URL` of the record, which must be absent: for one version and one cut")
	rtt := fs.Duration("arbiter-rtt", 0, "put the arbiter so far away: each call takes three round trips of this `time`")
	rest := fs.Duration("rest", 0, "measure the agents of a whole pair at rest for this `time` instead")
	sizes := fs.String("memory", "", "measure the agents' memory in a claim, a rejoin and an undrain instead, with so many `MB` of data, such as 200,2000")
	value := fs.Int("value", 1_000_000, "with --memory: `bytes` of a value")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if *arbiter != "" && strings.Contains(*versions+*cuts, ",") {
		return errors.New("--arbiter takes one version and one cut: each run needs a record of its own")
	}
	cfg := lab.Config{Mode: lab.Supervise, Twok: *twok, Arbiter: *arbiter, AgentFlags: strings.Fields(*more)}
	if *sizes != "" {
		return memory(ctx, cfg, strings.Split(*versions, ","), *sizes, *value)
	}
	if *rest > 0 {
		return atRest(ctx, *twok, strings.Split(*versions, ","), *rest)
	}
	fmt.Printf("%-8s  %-20s %6s  %-19s  %-19s  %-13s  %8s %5s  %s\n", "etcd", "cut", "rounds",
		"first write, s", "whole again, s", "former leader", "writes", "lost", "loser stopped for nothing")
	fmt.Printf("%-8s  %-20s %6s  %-19s  %-19s  %-13s\n", "", "", "", "median     maximum", "median     maximum", "survives")
	failed := 0
	for _, v := range strings.Split(*versions, ",") {
		for _, c := range strings.Split(*cuts, ",") {
			if err := one(ctx, cfg, v, lab.CutKind(c), *rounds, *rtt); err != nil {
				failed++
				fmt.Printf("%-8s  %-20s FAILED: %v\n", v, c, err)
			}
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d runs failed", failed)
	}
	return nil
}

// The pair's directory is kept if a round takes more than outlier times the median.
const outlier = 3

// one cuts one pair and prints its line.
func one(ctx context.Context, cfg lab.Config, version string, cut lab.CutKind, rounds int,
	rtt time.Duration) (err error) {
	if cfg.Etcd, err = lab.Etcd(ctx, version, os.Stderr); err != nil {
		return err
	}
	if cfg.Dir, err = os.MkdirTemp("", "twok-figures-"); err != nil {
		return err
	}
	if rtt > 0 {
		url, stop, err := farArbiter(filepath.Join(cfg.Dir, "far-arbiter"), rtt)
		if err != nil {
			return err
		}
		defer stop()
		cfg.Arbiter = url
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(5+rounds)*time.Minute)
	defer cancel()
	var found []experiment.Run
	err = experiment.Cuts(ctx, cfg, cut, rounds, func(values map[string]float64, notes map[string]string) error {
		found = append(found, experiment.Run{Etcd: cfg.Etcd.Version, Values: values, Notes: notes})
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w (data, logs and traces are in %s)", err, cfg.Dir)
	}
	c := experiment.Summarize(found).Cells[0]
	former, survivors := "no claim", c.Notes["survivor"]
	if claimed := c.Runs - survivors["nobody claimed"]; claimed > 0 {
		former = fmt.Sprintf("%d of %d", survivors["the former leader"], claimed)
	}
	first, whole := c.Values["first_write"], c.Values["whole"]
	fmt.Printf("%-8s  %-20s %6d  %6.2f %12.2f  %6.2f %12.2f  %-13s  %8.0f %5.0f  %.0f\n", c.Etcd, cut, c.Runs,
		first.P50, first.Max, whole.P50, whole.Max, former, c.Values["acked"].Sum, c.Values["lost"].Sum,
		c.Values["needless_stops"].Sum)
	if first.Max > outlier*first.P50 || whole.Max > outlier*whole.P50 {
		fmt.Printf("          one round was unusually slow: data, logs and traces are in %s\n", cfg.Dir)
		return nil
	}
	return os.RemoveAll(cfg.Dir)
}

// atRest starts a pair with the agents' own defaults and measures them for a while.
func atRest(ctx context.Context, twok string, versions []string, d time.Duration) (err error) {
	fmt.Printf("%-8s  %-5s  %19s %12s  %12s  %8s\n",
		"etcd", "agent", "RssAnon, kB: median", "maximum", "RSS, kB", "CPU, %")
	for _, v := range versions {
		if e := restOf(ctx, twok, v, d); e != nil {
			err = errors.Join(err, fmt.Errorf("etcd %s: %w", v, e))
		}
	}
	return err
}

func restOf(ctx context.Context, twok, version string, d time.Duration) (err error) {
	etcd, err := lab.Etcd(ctx, version, os.Stderr)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "twok-rest-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c, err := lab.NewCluster(lab.Config{Dir: dir, Etcd: etcd, Mode: lab.External, Twok: twok})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := c.Start(ctx); err != nil {
		return err
	}
	wait, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if _, err := c.WaitWhole(wait, nil); err != nil {
		return err
	}
	w, err := lab.StartWriter(lab.WriterConfig{
		Endpoints: []string{c.Site("a").ClientURL, c.Site("b").ClientURL}, Clients: 2, Pause: 100 * time.Millisecond,
	})
	if err != nil {
		return err
	}
	defer w.Stop()
	before := map[string]lab.Usage{}
	for _, name := range lab.Sites {
		if before[name], err = lab.UsageOf(c.Site(name).AgentPID()); err != nil {
			return err
		}
	}
	start := time.Now()
	// Memory is sampled every second, because it grows and shrinks.
	private := map[string][]int64{}
	for len(private) == 0 || time.Since(start) < d {
		for _, name := range lab.Sites {
			u, err := lab.UsageOf(c.Site(name).AgentPID())
			if err != nil {
				return err
			}
			private[name] = append(private[name], u.RSSAnon/1024)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(time.Second):
		}
	}
	for _, name := range lab.Sites {
		u, err := lab.UsageOf(c.Site(name).AgentPID())
		if err != nil {
			return err
		}
		cpu := 100 * (u.CPU - before[name].CPU).Seconds() / time.Since(start).Seconds()
		kB := slices.Sorted(slices.Values(private[name]))
		fmt.Printf("%-8s  %-5s  %19d %12d  %12d  %8.2f\n",
			etcd.Version, name, kB[len(kB)/2], kB[len(kB)-1], u.RSS/1024, cpu)
	}
	return nil
}
