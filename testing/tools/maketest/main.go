package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"twok/testing/lab"
)

const usage = `usage: maketest [-short] [-race] [-build] [-parallel N] [-run REGEXP] [-skip REGEXP] [-except DIRS] [-name NAME] [PACKAGE ...]

Builds what the tests need, then runs the tests of these packages (./... if there are none).

example: go run ./testing/tools/maketest -short ./internal/pair/failover ./testing/e2e

`

// The packages that take longest come first, so that no one of them is left for the end.
var longest = []string{"testing/e2e", "walsurgery", "cmd/twok", "internal/proxy",
	"testing/e2e/assumptions", "internal/pair/lostwrites", "internal/pair/member",
	"internal/endpoints", "internal/pair/agent", "internal/etcd/api", "testing/repo/compat",
	"internal/etcd/process", "testing/model/explore", "testing/model/sim", "testing/lab",
	"arbiter/configmap", "testing/e2e/stores", "arbiter/etcd", "arbiter/httpcas"}

type options struct {
	short    bool
	race     bool
	build    bool // and run nothing
	parallel int
	timeout  time.Duration
	name     string // of the directory in bin
	run      string
	skip     string
	except   string
	packages []string
}

func main() {
	o := options{}
	flag.Usage = func() { fmt.Fprint(flag.CommandLine.Output(), usage); flag.PrintDefaults() }
	flag.BoolVar(&o.short, "short", false, "the short run: one version of etcd, no other servers")
	flag.BoolVar(&o.race, "race", false, "with the race detector, in the tests and in the twok that they start")
	flag.BoolVar(&o.build, "build", false, "only build, so that a later run of the same name starts at once")
	flag.IntVar(&o.parallel, "parallel", 2, "packages that are tested at the same time")
	flag.DurationVar(&o.timeout, "timeout", 30*time.Minute, "ends a package that hangs")
	flag.StringVar(&o.run, "run", "", "only the tests whose names match")
	flag.StringVar(&o.skip, "skip", "", "not the tests whose names match")
	flag.StringVar(&o.except, "except", "", "not the packages in these `directories`, with commas")
	flag.StringVar(&o.name, "name", "test", "programs and logs go to bin/`NAME`")
	flag.Parse()
	o.packages = flag.Args()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := test(ctx, o, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func test(ctx context.Context, o options, out io.Writer) error {
	start := time.Now()
	if !strings.HasPrefix(o.name, "test") || strings.Contains(o.name, "/") {
		return fmt.Errorf("-name %q: give a name that begins with test, such as test-race", o.name)
	}
	root, err := lab.Root()
	if err != nil {
		return err
	}
	if o.race {
		if ok, err := haveCompiler(ctx, out); !ok {
			return err
		}
	}
	dir := filepath.Join(root, "bin", o.name)
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	unlock, err := lab.Lock(ctx, dir+".lock", func() { fmt.Fprintf(out, "another run of the tests uses %s, waiting\n", dir) })
	if err != nil {
		return err
	}
	defer unlock()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	packages, err := build(ctx, o, root, dir, out)
	if err != nil || o.build {
		return err
	}
	if err := removeLogs(dir); err != nil {
		return err
	}
	built := time.Since(start)
	if o.race {
		if err := reportRacesTo(dir); err != nil {
			return err
		}
	}
	total := run(ctx, o, packages, dir, out)
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	raced := printRaces(dir, out)
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped in %s (%s of it to build); make help lists the other tests\n",
		total.passed, total.failed, total.skipped, seconds(time.Since(start)), seconds(built))
	if total.failed > 0 || len(total.broken) > 0 {
		return fmt.Errorf("these packages failed: %s; the whole output is in %s", strings.Join(total.broken, " "), dir)
	}
	if raced == nil && o.run != "" && total.passed == 0 {
		return fmt.Errorf("-run %s: no test ran", o.run)
	}
	return raced
}

// removeLogs clears dir of an earlier run's output. The programs stay, because the go command does
// not link one again that is current.
func removeLogs(dir string) error {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if strings.HasSuffix(f.Name(), ".log") || strings.HasPrefix(f.Name(), raceLog+".") {
			err = errors.Join(err, os.Remove(filepath.Join(dir, f.Name())))
		}
	}
	return err
}

func seconds(d time.Duration) string {
	if d < time.Minute {
		return fmt.Sprintf("%.0f s", d.Seconds())
	}
	return fmt.Sprintf("%d min %d s", int(d.Minutes()), int(d.Seconds())%60)
}

// program is the test program of a package.
type program struct {
	name string // of the package, below the module's root
	dir  string
	path string
}

// build makes everything that the tests run.
func build(ctx context.Context, o options, root, dir string, out io.Writer) ([]*program, error) {
	var tools []func(context.Context, io.Writer) (string, error)
	if !o.short {
		tools = append(tools, lab.Versitygw, lab.Lighttpd, lab.Nginx, lab.S3rver, lab.Prometheus)
		for _, tool := range []func(context.Context, string, io.Writer) (string, error){lab.Etcdctl, lab.Etcdutl} {
			tools = append(tools, func(ctx context.Context, log io.Writer) (string, error) {
				return tool(ctx, lab.Minors[len(lab.Minors)-1], log)
			})
		}
	}
	minors := lab.Minors
	if o.short {
		minors = minors[len(minors)-1:]
	}
	for _, minor := range minors {
		tools = append(tools, func(ctx context.Context, log io.Writer) (string, error) {
			b, err := lab.Etcd(ctx, minor, log)
			return b.Etcd, err
		})
	}
	for _, tool := range tools {
		if _, err := tool(ctx, out); err != nil {
			return nil, err
		}
	}
	say := func(what string) func() {
		begin := time.Now()
		fmt.Fprintf(out, "building %s\n", what)
		return func() { fmt.Fprintf(out, "built %s in %s\n", what, seconds(time.Since(begin))) }
	}
	twok := filepath.Join(dir, "twok")
	done := say("twok")
	// With the program that the WAL's tests kill; lab.Program finds it beside twok.
	if err := goCommand(ctx, o, root, "build", "-tags", "failpoints", "-o", dir+string(filepath.Separator), "./cmd/twok", "./testing/tools/surgeon"); err != nil {
		return nil, err
	}
	done()
	if err := os.Setenv("TWOK_TEST_PROGRAM", twok); err != nil {
		return nil, err
	}
	packages, err := list(ctx, root, o.packages)
	if err != nil {
		return nil, err
	}
	packages = slices.DeleteFunc(packages, func(p *program) bool {
		return slices.Contains(strings.Split(o.except, ","), p.name)
	})
	done = say(fmt.Sprintf("the tests of %d packages", len(packages)))
	// The go command names a test program by the last part of the package's path, so packages with
	// equal last parts are built one after the other, into directories of their own.
	for round, left := 0, packages; len(left) > 0; round++ {
		into := filepath.Join(dir, fmt.Sprint(round)) + string(filepath.Separator)
		args := []string{"-c", "-ldflags=-s -w", "-o", into}
		names := map[string]bool{}
		var later []*program
		for _, p := range left {
			base := path.Base(p.name)
			if names[base] {
				later = append(later, p)
				continue
			}
			names[base], p.path = true, into+base+".test"
			args = append(args, "./"+p.name)
		}
		if err := goCommand(ctx, o, root, "test", args...); err != nil {
			return nil, err
		}
		left = later
	}
	done()
	return packages, nil
}

// list finds the packages that have tests, the longest first.
func list(ctx context.Context, root string, patterns []string) ([]*program, error) {
	if len(patterns) == 0 {
		patterns = []string{"./..."}
	}
	cmd := exec.CommandContext(ctx, "go", append([]string{"list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}"}, patterns...)...)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	text, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the packages %s: %w", strings.Join(patterns, " "), err)
	}
	var out []*program
	for _, dir := range strings.Fields(string(text)) {
		name, err := filepath.Rel(root, dir)
		if err != nil {
			return nil, err
		}
		out = append(out, &program{name: filepath.ToSlash(name), dir: dir})
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s: no package has tests", strings.Join(patterns, " "))
	}
	rank := func(p *program) int {
		if i := slices.Index(longest, p.name); i >= 0 {
			return i
		}
		return len(longest)
	}
	slices.SortStableFunc(out, func(a, b *program) int { return rank(a) - rank(b) })
	return out, nil
}

// goCommand runs go build or go test, and returns what it says with its error.
func goCommand(ctx context.Context, o options, dir, verb string, args ...string) error {
	env := os.Environ()
	if o.race {
		args, env = append([]string{"-race"}, args...), append(env, "CGO_ENABLED=1")
	}
	cmd := exec.CommandContext(ctx, "go", append([]string{verb}, args...)...)
	cmd.Dir, cmd.Env = dir, env
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, bytes.TrimSpace(text))
	}
	return nil
}

type totals struct {
	passed, failed, skipped int
	broken                  []string // packages
}

// run tests the packages, some at a time, and prints a line for each.
func run(ctx context.Context, o options, packages []*program, dir string, out io.Writer) totals {
	var all totals
	var mu sync.Mutex
	var wg sync.WaitGroup
	next := make(chan *program)
	for range max(1, o.parallel) {
		wg.Go(func() {
			for p := range next {
				begin := time.Now()
				r, err := p.test(ctx, o, filepath.Join(dir, strings.ReplaceAll(p.name, "/", "-")+".log"))
				mu.Lock()
				all.passed, all.failed, all.skipped = all.passed+r.passed, all.failed+r.failed, all.skipped+r.skipped
				verdict := "ok  "
				if err != nil {
					verdict, all.broken = "FAIL", append(all.broken, p.name)
					fmt.Fprintf(out, "%s%s: %v\n", r.output, p.name, err)
				}
				fmt.Fprintf(out, "%s %-24s %4d passed %4d skipped %5.0f s, CPU %3.0f s\n",
					verdict, p.name, r.passed, r.skipped, time.Since(begin).Seconds(), r.cpu.Seconds())
				mu.Unlock()
			}
		})
	}
	for _, p := range packages {
		select {
		case next <- p:
		case <-ctx.Done():
		}
	}
	close(next)
	wg.Wait()
	return all
}

// test runs one package's tests in its directory, as go test does.
func (p *program) test(ctx context.Context, o options, log string) (result, error) {
	args := []string{"-test.v", "-test.paniconexit0", "-test.timeout=" + o.timeout.String(), "-test.run=" + o.run, "-test.skip=" + o.skip}
	if o.short {
		args = append(args, "-test.short")
	}
	file, err := os.Create(log)
	if err != nil {
		return result{}, err
	}
	cmd := exec.Command(p.path, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, file, file
	cmd.Env = append(os.Environ(), "PWD="+p.dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := errors.Join(cmd.Start(), file.Close()); err != nil {
		return result{}, err
	}
	stop := context.AfterFunc(ctx, func() { cmd.Process.Signal(syscall.SIGTERM) })
	defer stop()
	failed := cmd.Wait()
	text, err := os.ReadFile(log)
	if err != nil {
		return result{}, err
	}
	r := read(text, failed != nil)
	r.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return r, failed
}
