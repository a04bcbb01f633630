package steps

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const makefile = `
a b:
	@echo "output of $@$(PART)" # ./$@
flaky:
	@echo "output of $@"; test -e ignored
waits:
	@test -e ignored || { echo "output of $@"; sleep 600 | cat; }
partial:
	@echo "left out: no compiler"
edits:
	@echo more >>main.go
`

// project is a checkout with a runner.
type project struct {
	*testing.T
	Runner
	text    strings.Builder
	onWrite func(string)
}

func newProject(t *testing.T) *project {
	t.Setenv("MAKEFLAGS", "")
	p := &project{T: t, onWrite: func(string) {}}
	p.Runner = Runner{Checkout: t.TempDir(), Store: t.TempDir(), Reuse: true, Out: p}
	p.write("Makefile", makefile)
	p.write(".gitignore", "ignored\nbin\n")
	_, err := output(t.Context(), p.Checkout, "sh", "-c", "git init && git add . && "+
		"git -c user.name=test -c user.email= -c commit.gpgsign=false commit -m first")
	p.must(err)
	return p
}

func (p *project) Write(b []byte) (int, error) {
	p.onWrite(string(b))
	return p.text.Write(b)
}

func (p *project) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *project) write(name, text string) {
	file := filepath.Join(p.Checkout, name)
	p.must(os.MkdirAll(filepath.Dir(file), 0o755))
	p.must(os.WriteFile(file, []byte(text), 0o644))
}

// expect runs steps, and compares the names of those that make has run.
func (p *project) expect(ctx context.Context, steps []Step, wantRan string, wantErr error) {
	p.Helper()
	p.text.Reset()
	err := p.Runner.Run(ctx, "the test", steps)
	var ran []string
	for _, m := range regexp.MustCompile(`output of (\w+)`).FindAllStringSubmatch(p.text.String(), -1) {
		ran = append(ran, m[1])
	}
	if !errors.Is(err, wantErr) || strings.Join(ran, " ") != wantRan {
		p.Fatalf("ran %q with %v, want %q with %v:\n%s", ran, err, wantRan, wantErr, &p.text)
	}
}

func (p *project) says(pattern string) {
	p.Helper()
	if !regexp.MustCompile(pattern).MatchString(p.text.String()) {
		p.Errorf("the output lacks %q:\n%s", pattern, &p.text)
	}
}

func TestOnlyChangedInputsRunAStepAgain(t *testing.T) {
	p := newProject(t)
	steps := []Step{{Target: "a", Reads: Product}, {Target: "b", Load: Idle}}
	p.expect(t.Context(), steps, "a b", nil)
	p.expect(t.Context(), steps, "", nil)
	p.says(`ok +a .* reused from .* at [0-9a-f]{7} on kernel \d\S+\n.*\n0 ran, 2 reused`)
	for file, want := range map[string]string{"ignored": "", "main.go": "a b", "docs/proxy.md": "a b",
		"a/a_test.go": "a b", "b/b_test.go": "b", "docs/testing.md": "b",
		"testing/model/mutants/survivors.txt": "b", "README.md": "b"} {
		p.write(file, "new")
		p.expect(t.Context(), steps, want, nil)
	}
	p.write("Makefile", strings.Replace(makefile, "@echo", "@true; echo", 1))
	p.expect(t.Context(), steps, "a b", nil)
	t.Setenv("TWOK_LINKS", "another")
	p.expect(t.Context(), steps, "a b", nil)
	p.Reuse = false
	p.expect(t.Context(), steps, "a b", nil)
}

func TestProductStepsImportNoModel(t *testing.T) {
	const template = `{{range .Deps}}{{if eq (printf "%.19s" .) "twok/testing/model/"}}` +
		`{{println $.ImportPath}}{{end}}{{end}}`
	importers, err := output(t.Context(), "../..", "go", "list", "-test", "-f", template, "./...")
	if err != nil || importers == "" {
		t.Fatalf("no package imports a model: %v", err)
	}
	for _, s := range Divide(List) {
		if s.Reads != Product {
			continue
		}
		recipe, err := s.Recipe(t.Context(), "../..")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range strings.Fields(importers) {
			dir := strings.TrimSuffix(strings.TrimPrefix(name, "twok/"), ".test")
			if NamesPackage(recipe, dir) {
				t.Fatalf("%s runs %s, which imports a model", s.Name(), dir)
			}
		}
	}
}

func TestModelsReadWhatTheyImport(t *testing.T) {
	reads, err := Models.reads(t.Context(), "../..", "")
	if err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]bool{"go.sum": true, "arbiter/record.go": true,
		"internal/pair/failover/testdata/script/new": true, "testing/model/mutants/rules.txt": true,
		"docs/design/protocol.md": true, "docs/design/rules.md": true, "docs/design/node-loss.md": false,
		"testing/lab/etcd.go": true, "internal/nodeloss/decide.go": false, "README.md": false} {
		if reads(file) != want {
			t.Errorf("%s: want %t", file, want)
		}
	}
}

func TestInterruptedRunContinues(t *testing.T) {
	p := newProject(t)
	steps := Select(nil, Gate, []string{"a", "waits", "b"}, "")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	p.onWrite = func(text string) {
		if strings.Contains(text, "output of waits") {
			interrupt()
		}
	}
	p.expect(ctx, steps, "a waits", ErrNotPassed)
	p.says(`INTERRUPTED +waits .*\nLEFT OUT +b `)
	p.write("ignored", "")
	p.expect(t.Context(), steps, "b", nil)
	p.says("2 ran, 1 reused")
}

func TestFailureIsKept(t *testing.T) {
	p := newProject(t)
	steps := Select(nil, Gate, []string{"flaky", "a"}, "")
	p.expect(t.Context(), steps, "flaky a", ErrNotPassed)
	log := regexp.MustCompile(`see (\S+)`).FindStringSubmatch(p.text.String())[1]
	p.write("ignored", "")
	p.expect(t.Context(), steps, "flaky", nil)
	p.says("earlier failures with the same inputs: 1")
	if text, err := os.ReadFile(log); !strings.Contains(string(text), "***") {
		t.Errorf("the log of the failure has %q: %v", text, err)
	}

	p.must(os.Remove(filepath.Join(p.Checkout, "ignored")))
	p.Reuse = false
	p.expect(t.Context(), steps, "flaky a", ErrNotPassed)
	p.Reuse = true
	p.expect(t.Context(), steps, "flaky", ErrNotPassed) // the earlier pass no longer counts
}

func TestAnotherMachineResumes(t *testing.T) {
	p := newProject(t)
	p.Verdicts = filepath.Join(t.TempDir(), "verdicts.json")
	steps := Select(nil, Gate, []string{"flaky", "a"}, "")
	p.expect(t.Context(), steps, "flaky a", ErrNotPassed)
	p.write("ignored", "")
	p.Store = t.TempDir()
	p.expect(t.Context(), steps, "flaky", nil)
	passedHere := p.Store
	p.Store = t.TempDir()
	p.expect(t.Context(), steps, "", nil)
	p.says(`ok +flaky .* reused from .*; earlier failures with the same inputs: 1\n`)

	p.must(os.Remove(filepath.Join(p.Checkout, "ignored")))
	p.Reuse = false
	p.expect(t.Context(), steps, "flaky a", ErrNotPassed)
	p.Reuse = true
	p.Store = passedHere
	p.expect(t.Context(), steps, "flaky", ErrNotPassed) // the other machine's failure is later
	p.write("main.go", "new")
	p.expect(t.Context(), steps, "flaky a", ErrNotPassed)
}

func TestVerdictNamesTheKernelThatItRanOn(t *testing.T) {
	p := newProject(t)
	p.Verdicts = filepath.Join(t.TempDir(), "verdicts.json")
	steps := Select(nil, Gate, []string{"a"}, "")
	programs := t.TempDir()
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
	boot := func(kernel string) {
		p.Store = t.TempDir()
		p.must(os.WriteFile(filepath.Join(programs, "uname"), []byte("#!/bin/sh\necho "+kernel), 0o755))
	}
	boot("6.1.0")
	p.expect(t.Context(), steps, "a", nil)
	boot("6.12.0")
	p.expect(t.Context(), steps, "", nil)
	p.says(`reused from .* on kernel 6\.1\.0\n`)
}

func TestWhatIsNoFileForVerdicts(t *testing.T) {
	p := newProject(t)
	for file, want := range map[string]string{
		filepath.Join(newProject(t).Checkout, "Makefile"): "Makefile is not a file of verdicts",
		filepath.Join(p.Checkout, "verdicts.json"):        "name a file outside it",
	} {
		p.Verdicts = file
		err := p.Runner.Run(t.Context(), "", Select(nil, Gate, []string{"a"}, ""))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", file, err, want)
		}
	}
}

func TestWhatIsNoPass(t *testing.T) {
	for want, step := range map[string]Step{
		"LEFT OUT .*no compiler":     {Target: "partial"},
		"LEFT OUT .*install no-such": {Target: "a", Needs: []Need{programs("it", "no-such")}},
		"OUTDATED":                   {Target: "edits"},
	} {
		p := newProject(t)
		for range 2 {
			p.write("main.go", "")
			p.expect(t.Context(), []Step{step}, "", ErrNotPassed)
			p.says(want)
		}
	}
}

func TestTiersAndParts(t *testing.T) {
	p := newProject(t)
	list := []Step{{Target: "flaky", Tier: Gate}, {Target: "a", Tier: Nightly},
		{Target: "b", Tier: CheckAll, Make: "b PART={part}", Parts: []string{"1", "2"}}}
	p.expect(t.Context(), Select(list, CheckAll, []string{"b/2"}, ""), "b2", nil)
	p.expect(t.Context(), Select(list, CheckAll, nil, ""), "a b1", nil)
	err := p.Runner.Run(t.Context(), "", Select(list, Gate, []string{"typo"}, ""))
	if err == nil || !strings.Contains(err.Error(), "make steps lists") {
		t.Errorf("an unknown step: %v", err)
	}
}

func TestOptionsOfMakeHideNoFailure(t *testing.T) {
	p := newProject(t)
	t.Setenv("MAKEFLAGS", "i -- PART=7")
	p.expect(t.Context(), Select(nil, Gate, []string{"flaky", "a"}, ""), "flaky a7", ErrNotPassed)
}

// Each light step ends only when the other one has begun, and the heavy one needs both to have ended.
func TestLightStepsRunSideBySide(t *testing.T) {
	p := newProject(t)
	t.Setenv("MARKS", t.TempDir())
	light := func(own, other string) Step {
		return Step{Target: own, Load: Light, Run: []string{"cd $MARKS; touch " + own,
			"timeout 60 sh -c 'until test -e " + other + "; do sleep 0.01; done'",
			"sleep 0.3; touch ended-" + own}}
	}
	heavy := Step{Target: "z", Run: []string{"ls $MARKS/ended-{x,y}", "echo output of z"}}
	p.expect(t.Context(), []Step{light("x", "y"), light("y", "x"), heavy}, "z", nil)
}

func TestCommandsOfAStep(t *testing.T) {
	p := newProject(t)
	list := []Step{{Target: "x", Make: "a", Run: []string{": go test ./x; echo output of x"}},
		{Target: "y", Run: []string{"false | cat", "echo output of y"}}}
	p.expect(t.Context(), Select(list, Gate, []string{"x", "y"}, ""), "a x", ErrNotPassed)
	p.expect(t.Context(), Select(list, Gate, []string{"x"}, "-run Some"), "a x", nil)
	p.says("output of x -run Some")
	p.expect(t.Context(), Select(list, Gate, []string{"x"}, ""), "", nil)
}
