package main

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"text/tabwriter"

	"twok/testing/lab"
	"twok/testing/steps"
)

const usage = `usage: steps [-reuse=false] [-verdicts FILE] [-flags FLAGS] [TIER [STEP ...]]

Runs the steps of a tier, or only the named ones. Without a tier it lists all steps.

example: bin/steps nightly fuzz rules

`

func main() {
	reuse := flag.Bool("reuse", true, "skip a step that has passed with the same inputs")
	verdicts := flag.String("verdicts", "", "also read and keep the verdicts in this `file`")
	flags := flag.String("flags", "", "more `flags` for each go test, as the shell reads them")
	flag.Usage = func() {
		fmt.Fprint(flag.CommandLine.Output(), usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	var err error
	if flag.NArg() == 0 {
		err = printList()
	} else {
		err = run(flag.Arg(0), flag.Args()[1:], *flags, *reuse, *verdicts)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func printList() error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "STEP\tTIER\tNEEDS")
	for _, s := range steps.Divide(steps.List) {
		fmt.Fprintf(w, "%s\t%s\t%s\n", s.Name(), s.Tier, s.NeedNames())
	}
	return w.Flush()
}

func run(tier string, names []string, flags string, reuse bool, verdicts string) error {
	ctx, stop := signal.NotifyContext(context.Background(),
		os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	selected := steps.Select(steps.List, steps.Tier(tier), names, flags)
	if len(selected) == 0 {
		return fmt.Errorf("%q is no tier; choose test, gate, nightly or check-all", tier)
	}
	checkout, err := lab.Root()
	if err != nil {
		return err
	}
	store, err := lab.CacheDir("steps")
	if err != nil {
		return err
	}
	// Two runs in one checkout would replace each other's programs in bin.
	lock := filepath.Join(store, fmt.Sprintf(".%.8x.lock", sha256.Sum256([]byte(checkout))))
	unlock, err := lab.Lock(ctx, lock, func() { fmt.Println("another run uses this checkout, waiting") })
	if err != nil {
		return err
	}
	defer unlock()
	title := "make " + tier
	if len(names) > 0 || flags != "" {
		title = "selected steps or tests, not a whole tier,"
	}
	runner := steps.Runner{Checkout: checkout, Store: store, Verdicts: verdicts, Reuse: reuse,
		Out: os.Stdout}
	return runner.Run(ctx, title, selected)
}
