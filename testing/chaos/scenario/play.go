package scenario

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"twok/testing/chaos/check"
	"twok/testing/chaos/fault"
	"twok/testing/chaos/history"
	"twok/testing/chaos/past"
	"twok/testing/chaos/report"
	"twok/testing/chaos/trace"
	"twok/testing/chaos/workload"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// Config of a run.
type Config struct {
	// Dir gets a directory for each scenario; it must exist.
	Dir  string
	Seed uint64
	// Real is etcd's and the agents' own timing.
	Real bool
	V6   bool
	// Links names the profile of the links, as cluster.Options.Links does.
	Links string
	// Takeover is fault.Restart, fault.Live or Mixed, for the faults that leave the choice. Empty:
	// fault.Restart.
	Takeover string
	// Keep keeps the data directories of green scenarios; those of others always stay.
	Keep bool
	// Log receives the progress of slow steps.
	Log io.Writer
}

// timeout only ends a scenario that hangs. Nothing takes a tenth of it on an idle machine.
func (c Config) timeout() time.Duration {
	if c.Real || c.Links != "" {
		return 15 * time.Minute
	}
	return 3 * time.Minute
}

// Play plays one scenario. Prepare comes before.
func Play(ctx context.Context, cell Cell, cfg Config) (r report.Result) {
	begun := time.Now()
	r = report.Result{Name: cell.Name(), Seed: cfg.Seed}
	if err := cell.Fault.Possible(); err != nil {
		r.Error = err.Error()
		return r
	}
	r.Dir = filepath.Join(cfg.Dir, strings.ReplaceAll(cell.Name(), "/", "_"))
	if err := os.Mkdir(r.Dir, 0o755); err != nil {
		r.Error = err.Error()
		return r
	}
	p := &play{cell: cell, cfg: cfg, r: &r, dir: r.Dir}
	err := p.run(ctx)
	err = errors.Join(err, p.close())
	if err != nil {
		r.Error = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	r.Took = time.Since(begun)
	if r.Ran && !r.EndedInPast {
		if perr := r.Page(p.h, p.phases, p.started); perr != nil && r.Error == "" {
			r.Error = perr.Error()
		}
	}
	if data, jerr := json.MarshalIndent(r, "", " "); jerr == nil {
		jerr = os.WriteFile(filepath.Join(r.Dir, resultFile), data, 0o644)
		if jerr != nil && r.Error == "" {
			r.Error = jerr.Error()
		}
	}
	if !r.Red() && !r.EndedInPast && !cfg.Keep {
		if err := p.removeData(); err != nil {
			r.Error = err.Error()
		}
	}
	return r
}

type play struct {
	cell Cell
	cfg  Config
	r    *report.Result
	dir  string

	c    *cluster.Cluster
	life *past.Life // nil: the pair has no past
	load *workload.Load
	h    history.History // of r.Ran

	phases map[string][]history.Phase // of the agents

	mu      sync.Mutex // of r.Moments
	started time.Time
}

func (p *play) note(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.r.Moments = append(p.r.Moments, report.Moment{At: time.Since(p.started), Text: fmt.Sprintf(format, args...)})
}

func (p *play) run(ctx context.Context) error {
	timeout := p.cfg.timeout()
	if p.cell.Fault.Slow {
		timeout *= 4
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	begun := time.Now()
	f := p.cell.Fault
	twok, failpoints, err := programs()
	if err != nil {
		return err
	}
	o := cluster.Options{
		Dir: p.dir, Twok: twok, Minor: p.cell.Minor, Arbiter: p.cell.Arbiter, Mode: p.cell.Mode, Real: p.cfg.Real, V6: p.cfg.V6, Links: p.cfg.Links, Log: p.cfg.Log,
	}
	if f.Needs.Failpoints {
		o.Twok = failpoints
	}
	if f.Prepare != nil {
		f.Prepare(&o)
	}
	o.BackUp = o.Arbiter == "serve" && !o.Lies // as an installation with --join does
	if p.c, err = cluster.New(ctx, o); err != nil {
		return err
	}
	p.r.Takeover = p.cell.takeover(p.cfg)
	for i, site := range lab.Sites {
		p.c.Site(site).Takeover(takeoverAt(p.r.Takeover, i))
	}
	if err := p.start(ctx); err != nil || p.r.EndedInPast {
		return err
	}
	if err := p.config(); err != nil {
		return err
	}
	sites, err := p.c.Clients()
	if err != nil {
		return err
	}
	p.r.Started = time.Since(begun)
	rec := history.NewRecorder()
	p.started = rec.Start()
	seed := p.cell.Seed(p.cfg.Seed)
	large := 0
	if f.Large {
		large = 4000
	}
	p.load, err = workload.Start(workload.Config{Sites: sites, Seed: seed, Large: large}, rec)
	if err != nil {
		return err
	}
	p.r.Ran = true
	seen := pollProcesses(p.c.Site, p.started)
	stage := &fault.Stage{Cluster: p.c, Rec: rec, Rand: rand.New(rand.NewPCG(seed, 1)), Note: p.note}
	stage.Role = p.cell.Role
	if p.life != nil {
		stage.AtEnd(p.life.CheckWrites)
	}
	played := p.play(ctx, stage)
	p.r.Refused, p.r.PowerLosses = stage.RefusedAs(), stage.PowerLosses()
	played = errors.Join(played, p.broken())
	p.load.Stop()
	p.note("the clients have stopped")
	p.r.Absent = seen()
	stopped := time.Now()
	defer func() { p.r.CheckTime = time.Since(stopped) }()
	var final *history.Final
	if played == nil {
		played = p.load.Drain(ctx)
		p.load.StopWatches() // otherwise etcd waits for them when it shuts down
		var cerr error
		final, cerr = p.c.Collect(ctx)
		if cerr != nil {
			played = errors.Join(played, cerr)
		}
		for _, c := range final.Claims {
			if c.Won {
				p.r.Claims++
			}
		}
		if played == nil {
			p.r.Trace = p.traced()
			// No trace has the claim of an agent that was killed before it read that claim back.
			claims := p.r.Claims
			if final.Record != nil && final.Record.Generation > 1 {
				claims = max(claims, 1)
			}
			played = errors.Join(f.CheckClaims(claims),
				appendsBeginTerms(p.c.Site("a").DataDir), appendsBeginTerms(p.c.Site("b").DataDir))
		}
	}
	p.load.StopWatches()
	p.load = nil
	if final != nil {
		p.phases = final.Phases
	}
	if p.phases == nil { // what the agents did until then is shown all the same
		var perr error
		p.phases, perr = p.c.Phases()
		played = errors.Join(played, perr)
	}
	h := rec.History()
	h.Forced, h.Final = stage.Forced, final
	p.h = h
	err = h.Save(p.dir)
	opts := options{check.Options{Compaction: f.Compacts}}
	err = errors.Join(err, opts.save(p.dir))
	cr := check.Run(h, opts.Options)
	p.r.Check = &cr
	return errors.Join(played, err, stage.RunAfterChecks())
}

// play is the scenario between the first write and the last one.
func (p *play) play(ctx context.Context, s *fault.Stage) (err error) {
	everywhere := func() error {
		for _, site := range lab.Sites {
			if err := s.WritesAt(ctx, site, 30); err != nil {
				return fmt.Errorf("writes at %s: %w", site, err)
			}
		}
		return nil
	}
	if err := everywhere(); err != nil {
		return err
	}
	if s.Leader, err = s.Cluster.Leader(ctx); err != nil {
		return err
	}
	switch p.cell.Role {
	case fault.Leader:
		s.Target = s.Leader
	case fault.Follower, fault.Pair:
		s.Target = lab.Other(s.Leader)
	}
	p.note("%s leads, the target is %s (%s)", s.Leader, s.Target, p.cell.Role)
	if err := p.cell.Fault.Run(ctx, s); err != nil {
		return fmt.Errorf("%s: %w", p.cell.Fault.Name, err)
	}
	p.note("the fault is over")
	if !p.cell.Fault.Random {
		if err := s.CheckCutsDropped(); err != nil {
			return fmt.Errorf("%s: %w", p.cell.Fault.Name, err)
		}
	}
	if _, err := s.WaitForWhole(ctx); err != nil {
		return err
	}
	if err := everywhere(); err != nil {
		return fmt.Errorf("in the whole pair: %w", err)
	}
	return s.RunAtEnd(ctx)
}

// broken records how the fault broke its assumption. It is an error if it did not, because the
// scenario then proved nothing.
func (p *play) broken() error {
	if p.cell.Fault.Breaks == "" {
		return nil
	}
	n, lie := p.c.Liar.Lies()
	if n == 0 {
		return fmt.Errorf("the fault did not break %s: this showed nothing", p.cell.Fault.Breaks)
	}
	p.r.Broken, p.r.Holds = p.cell.Fault.Breaks, p.cell.Fault.Holds
	p.r.How = fmt.Sprintf("the store %s, %d times", lie, n)
	p.note("%s is broken: %s", p.r.Broken, p.r.How)
	return nil
}

// traced validates the agents' traces, which have ended.
func (p *play) traced() *report.Trace {
	return validate(p.cell.Fault, p.c.Site("a").Trace, p.c.Site("b").Trace)
}

func validate(f fault.Fault, a, b string) *report.Trace {
	begun := time.Now()
	ls, err := trace.Read(a, b)
	if err == nil {
		// A store that lies can also make a loser keep a log that is not the survivor's.
		lies := f.Breaks != ""
		allowed := trace.Allowed{
			StaleRecord: lies || f.Misleads, OtherKeySpaces: lies || slices.Contains(f.Rows, "F24"),
		}
		err = errors.Join(trace.Replay(ls), trace.Assert(ls, allowed))
	}
	if err != nil {
		return &report.Trace{Verdict: report.Refused, Detail: err.Error(), Took: time.Since(begun)}
	}
	return &report.Trace{Verdict: report.Accepted, Detail: fmt.Sprintf("%d lines", len(ls)), Took: time.Since(begun)}
}

// config writes down how everything was started.
func (p *play) config() error {
	commands := map[string][]string{}
	for _, site := range lab.Sites {
		commands["etcd of "+site], commands["agent of "+site] = p.c.Site(site).EtcdArgs(), p.c.Site(site).AgentArgs()
	}
	data, err := json.MarshalIndent(map[string]any{
		"cell": p.cell.Name(), "about": p.cell.Fault.About, "seed": p.cfg.Seed, "real": p.cfg.Real, "v6": p.cfg.V6, "links": p.c.Options.Links, "commands": commands,
	}, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(p.dir, "config.json"), append(data, '\n'), 0o644)
}

func (p *play) close() error {
	if p.load != nil {
		p.load.Stop()
		p.load.StopWatches()
	}
	if p.c == nil {
		return nil
	}
	if err := p.c.Close(); err != nil {
		return fmt.Errorf("close: %w", err)
	}
	return nil
}

// removeData removes the large files of a green scenario: data directories and stores.
func (p *play) removeData() error {
	var errs []error
	for _, name := range []string{
		"a/data", "b/data", "c", "d", "a/data.moved-away", "b/data.moved-away", "store", "arbiter",
	} {
		errs = append(errs, os.RemoveAll(filepath.Join(p.dir, name)))
	}
	return errors.Join(errs...)
}

// options of a check, as they are kept beside the history.
type options struct{ check.Options }

const (
	optionsFile = "check.json"
	resultFile  = "result.json"
)

func (o options) save(dir string) error {
	data, err := json.Marshal(o.Options)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, optionsFile), data, 0o644)
}

// Replay repeats the checks on a scenario's directory, and validates its traces again if the
// original run did. Errors of the original run cannot be reproduced, and are kept: a failed
// scenario does not pass just because its history does.
func Replay(dir string) (r report.Result, err error) {
	fail := func(err error) (report.Result, error) { return r, fmt.Errorf("replay %s: %w", dir, err) }
	was, err := loadResult(dir)
	if err != nil {
		return fail(err)
	}
	h, err := history.Load(dir)
	if err != nil {
		return fail(err)
	}
	data, err := os.ReadFile(filepath.Join(dir, optionsFile))
	if err != nil {
		return fail(err)
	}
	var o options
	if err := json.Unmarshal(data, &o.Options); err != nil {
		return fail(err)
	}
	cr := check.Run(h, o.Options)
	r = report.Result{
		Name: was.Name, Seed: was.Seed, Takeover: was.Takeover, Ran: was.Ran, Dir: dir, Check: &cr, Moments: was.Moments, Claims: was.Claims,
		Broken: was.Broken, How: was.How, Holds: was.Holds, Refused: was.Refused, Past: was.Past,
		PowerLosses: was.PowerLosses,
	}
	if was.Error != "" {
		r.Error = "as it was played: " + was.Error
	}
	if was.Trace == nil {
		return r, nil
	}
	name, _, _ := strings.Cut(was.Name, "/")
	for _, f := range fault.All() {
		if f.Name == name {
			r.Trace = validate(f, filepath.Join(dir, "a", "trace.jsonl"), filepath.Join(dir, "b", "trace.jsonl"))
			return r, nil
		}
	}
	return fail(fmt.Errorf("there is no fault %q, and its traces cannot be validated", name))
}

// loadResult reads the result of the scenario in a directory.
func loadResult(dir string) (r report.Result, err error) {
	data, err := os.ReadFile(filepath.Join(dir, resultFile))
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	return r, err
}
