package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"twok/testing/bench/experiment"
	"twok/testing/lab"
	"twok/testing/lab/network"
)

func main() {
	status, err := start()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		status = max(status, 1)
	}
	os.Exit(status)
}

func start() (status int, err error) {
	var cfg experiment.Config
	var only, versions, cases, chart string
	var table, list bool
	fs := flag.NewFlagSet("experiment", flag.ContinueOnError)
	fs.StringVar(&cfg.Out, "out", "bin/experiments", "`directory` for raw logs, runs and summary.json; what is there is added to")
	fs.StringVar(&only, "only", "", "these experiments, `names` with commas")
	fs.StringVar(&cases, "cases", "", "these of their cases, `patterns` with commas (50MB-*)")
	fs.StringVar(&versions, "versions", strings.Join(lab.Minors, ","), "release lines of etcd")
	fs.IntVar(&cfg.Runs, "runs", 0, "so many more runs of each cell")
	fs.IntVar(&cfg.Total, "total", 5, "without --runs: what is missing to so many of each")
	fs.DurationVar(&cfg.For, "for", 0, "begin no session after this `time`")
	fs.BoolVar(&table, "table", false, "print the tables of all runs and play nothing")
	fs.StringVar(&chart, "chart", "", "also draw the downtimes of all runs into this SVG `file`")
	fs.BoolVar(&list, "list", false, "list experiments and cases and play nothing")
	if err := fs.Parse(os.Args[1:]); err != nil {
		return 2, nil // the flag set has printed the error
	}
	if fs.NArg() > 0 {
		return 2, fmt.Errorf("%q is no flag", fs.Arg(0))
	}
	es, err := experiment.Select(split(only))
	if err != nil {
		return 2, err
	}
	switch {
	case list:
		for _, e := range es {
			fmt.Printf("%-16s %s: %s\n", e.Name, e.About, strings.Join(e.Cases, ", "))
		}
		return 0, nil
	case table:
		return 0, report(es, cfg.Out, chart)
	}
	cfg.Cases, cfg.Log = split(cases), os.Stderr
	cfg.Versions = split(versions)
	if !subset(cfg.Versions, lab.Minors) {
		return 2, fmt.Errorf("--versions %q: choose of %s", versions, strings.Join(lab.Minors, ", "))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if network.Outside() {
		clean, err := experiment.Prepare(ctx, es, cfg.Versions, os.Stderr)
		if err != nil {
			return 1, err
		}
		defer func() {
			if err := clean(); err != nil {
				fmt.Fprintln(os.Stderr, "warning:", err)
			}
		}()
	}
	if slices.ContainsFunc(es, func(e experiment.Experiment) bool { return e.Namespaces }) {
		if inside, status, err := network.Enter(); !inside {
			return status, err
		}
		// Those that need no sites of their own use loopback, which is down in a new namespace.
		if _, err := network.New(ctx, network.Config{}); err != nil {
			return 1, err
		}
	}
	begin := time.Now()
	err = experiment.Play(ctx, es, cfg)
	fmt.Fprintf(os.Stderr, "%.0f s; the runs and logs are in %s\n", time.Since(begin).Seconds(), cfg.Out)
	return 0, errors.Join(err, report(es, cfg.Out, chart))
}

func split(list string) (out []string) {
	for s := range strings.SplitSeq(list, ",") {
		s = strings.TrimSpace(s)
		if s != "" {
			out = append(out, s)
		}
	}
	return out
}

func subset(some, all []string) bool {
	return len(some) > 0 && !slices.ContainsFunc(some, func(s string) bool { return !slices.Contains(all, s) })
}

func report(es []experiment.Experiment, out, chart string) error {
	s, err := experiment.ReadSummary(out)
	if err != nil {
		return err
	}
	if len(s.Cells) == 0 {
		return fmt.Errorf("print the tables of %s: nothing was run there yet", out)
	}
	for _, e := range es {
		if len(s.Of(e.Name)) > 0 {
			fmt.Printf("<!-- %s -->\n\n%s\n", e.Name, e.Table(s))
		}
	}
	if chart == "" {
		return nil
	}
	svg, err := experiment.DowntimeChart(s)
	if err != nil {
		return err
	}
	return os.WriteFile(chart, []byte(svg), 0o644)
}
