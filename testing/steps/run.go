package steps

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Runner runs steps.
type Runner struct {
	Checkout string
	Store    string // the directory of logs and verdicts
	Verdicts string // a file that has the verdicts too, for another machine; empty: none
	Reuse    bool
	Out      io.Writer

	verdicts *verdictsFile
}

// ErrNotPassed is the error of a run whose summary shows a step that has not passed.
var ErrNotPassed = errors.New("not every step has passed")

// Run runs each step, also after one has failed, and prints a summary under this title.
func (r Runner) Run(ctx context.Context, title string, steps []Step) error {
	began := time.Now()
	commit, err := describeCommit(ctx, r.Checkout)
	if err := errors.Join(err, removeOldResults(r.Store, began)); err != nil {
		return err
	}
	r.verdicts, err = openVerdicts(r.Verdicts, r.Checkout)
	if err != nil {
		return err
	}
	for _, s := range steps { // now, and not hours into the run
		if _, err := s.Recipe(ctx, r.Checkout); err != nil {
			return fmt.Errorf("step %s: %w; make steps lists the steps", s.Name(), err)
		}
		if unmet := s.unmetNeeds(); unmet != "" {
			fmt.Fprintf(r.Out, "warning: %s %s\n", s.Name(), unmet)
		}
	}
	results := make([]result, len(steps))
	var idleOutput bytes.Buffer
	var idle sync.WaitGroup
	idle.Go(func() {
		for i, s := range steps {
			if s.Load == Idle && len(steps) > 1 {
				results[i] = r.take(ctx, s, &idleOutput)
			}
		}
	})
	r.takeOthers(ctx, steps, results)
	idle.Wait()
	fmt.Fprintf(r.Out, "%s== %s at %s: %v; the logs are in %s\n",
		&idleOutput, title, commit, time.Since(began).Round(time.Second), r.Store)
	return summarize(r.Out, results)
}

// takeOthers starts the steps that do not run in the background, in their order. A light one's output
// is printed at its end, because another one may run beside it.
func (r Runner) takeOthers(ctx context.Context, steps []Step, results []result) {
	var light sync.WaitGroup
	var printing sync.Mutex
	places := make(chan struct{}, 2)
	for i, s := range steps {
		switch {
		case s.Load == Heavy || len(steps) == 1:
			light.Wait()
			results[i] = r.take(ctx, s, r.Out)
		case s.Load == Light:
			places <- struct{}{}
			light.Go(func() {
				defer func() { <-places }()
				var out bytes.Buffer
				results[i] = r.take(ctx, s, &out)
				printing.Lock()
				defer printing.Unlock()
				fmt.Fprint(r.Out, &out)
			})
		}
	}
	light.Wait()
}

// take gets a step's result, and prints it.
func (r Runner) take(ctx context.Context, s Step, out io.Writer) result {
	res, err := r.reuseOrAttempt(ctx, s, out)
	switch {
	case err != nil && ctx.Err() != nil:
		return result{Step: s.Name(), Verdict: leftOut, Cause: "the run was interrupted"}
	case err != nil:
		res = result{Step: s.Name(), Verdict: failed, Cause: err.Error()}
	}
	fmt.Fprintln(out, res)
	return res
}

func (r Runner) reuseOrAttempt(ctx context.Context, s Step, out io.Writer) (result, error) {
	inputs, err := s.hashInputs(ctx, r.Checkout)
	if err != nil {
		return result{}, err
	}
	dir := filepath.Join(r.Store, strings.ReplaceAll(s.Name(), "/", "-"), inputs)
	last, failures, err := lastAttempt(dir)
	if err != nil {
		return result{}, err
	}
	last, failures = r.verdicts.later(s.Name(), inputs, last, failures)
	if r.Reuse && last.Verdict == passed {
		last.reused = true
		last.failures = failures
		return last, r.verdicts.keep(inputs, last)
	}
	if unmet := s.unmetNeeds(); unmet != "" {
		return result{Step: s.Name(), Verdict: leftOut, Cause: unmet}, nil
	}
	fmt.Fprintln(out, "==", s.Name())
	res, err := s.attempt(ctx, r.Checkout, dir, out)
	if err != nil {
		return result{}, err
	}
	res.failures = failures
	after, err := s.hashInputs(context.WithoutCancel(ctx), r.Checkout)
	if err != nil {
		return result{}, err
	}
	if res.Verdict == passed && after != inputs {
		res.Verdict = outdated
		res.Cause = "it has passed, but its files have changed meanwhile"
	}
	return res, errors.Join(res.save(), r.verdicts.keep(inputs, res))
}

func summarize(out io.Writer, results []result) error {
	count := map[verdict]int{}
	ran, reused := 0, 0
	for _, r := range results {
		fmt.Fprintln(out, r)
		count[r.Verdict]++
		if r.reused {
			reused++
		} else if r.Log != "" {
			ran++
		}
	}
	fmt.Fprintf(out, "%d ran, %d reused\n", ran, reused)
	fmt.Fprintf(out, "steps: %d passed, %d failed, %d skipped\n",
		count[passed], count[failed], len(results)-count[passed]-count[failed])
	if count[passed] < len(results) {
		return ErrNotPassed
	}
	return nil
}
