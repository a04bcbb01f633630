package steps_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"twok/testing/steps"
)

const root = "../.."

// noStep has what needs no step of its own, by the reason for that.
var noStep = map[string][]string{
	"a tool in the form of a test, which a person runs with arguments": {
		"testing/model/sim.TestHunt", "testing/model/sim.TestRenew", "testing/model/sim.TestReplay",
		"testing/repo/compat.TestRecord", "testing/repo/compat.TestRecordWatcher",
		"internal/nodeloss.TestRecordWatcher", "TWOK_MAKE_SEEDS"},
	"the script of the step proof runs it": {"testing/model/sim.TestLong"},
	"an option that enables no test": {"TWOK_BENCH_PROGRAM", "TWOK_BENCH_RELEASE", "TWOK_CACHE",
		"TWOK_E2E_TRACES", "TWOK_HARNESS", "TWOK_KUBERNETES_HOLD", "TWOK_KUBERNETES_RELEASE",
		"TWOK_LINKS", "TWOK_ROOT", "TWOK_SAFETY_SEED", "TWOK_STRESS_ROUNDS"},
	"a test or its runner passes it to a process of its own": {"TWOK_SERVE_DIR", "TWOK_DISK_VICTIM",
		"TWOK_FREEPORT_HOLDER", "TWOK_GATE", "TWOK_NETWORK_TEST_SLEEP", "TWOK_NODELOSS_KUBECONFIG",
		"TWOK_TEST_ALONE", "TWOK_PREFLIGHT_INSIDE", "TWOK_SAFETY_FAILPOINTS", "TWOK_SAFETY_RUN",
		"TWOK_SAFETY_TWOK", "TWOK_SANDBOX", "TWOK_TEST_AGENT_LOCK", "TWOK_TEST_PROGRAM",
		"TWOK_TEST_RESOLV_CONF", "TWOK_TEST_SERVE", "TWOK_TEST_SLEEP"},
}

func TestEverythingBelongsToAStep(t *testing.T) {
	// The arguments of the make that runs this test must not narrow the steps.
	for _, setting := range os.Environ() {
		if name, _, _ := strings.Cut(setting, "="); name != "PATH" {
			t.Setenv(name, "")
			if err := os.Unsetenv(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	var commands []command
	for _, step := range steps.Divide(steps.List) {
		recipe, err := step.Recipe(t.Context(), root)
		if err != nil {
			t.Fatal(err)
		}
		commands = append(commands, commandsOf(recipe)...)
	}
	s, err := readSource(os.DirFS(root))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range commands {
		if stale := s.staleNames(c); len(stale) > 0 {
			t.Errorf("no test has the names %q of: %s", stale, c.line)
		}
	}
	orphans := s.orphans(commands)
	for _, names := range noStep {
		for _, name := range names {
			if !slices.Contains(orphans, name) {
				t.Errorf("%s is gone, or belongs to a step; remove it from noStep", name)
			}
			orphans = slices.DeleteFunc(orphans, func(o string) bool { return o == name })
		}
	}
	for _, name := range orphans {
		t.Errorf("%s belongs to no step; add it to a command of testing/steps/list.go", name)
	}
}

func TestOrphansAreFound(t *testing.T) {
	s, err := readSource(fstest.MapFS{
		"testing/lab/lab.go": {Data: []byte(`package lab
			func Long(t *testing.T) { if testing.Short() { t.Skip() } }`)},
		"p/tag_test.go": {Data: []byte("//go:build tag\npackage p\nfunc TestTag(t *testing.T) {}")},
		"p/p_test.go": {Data: []byte(`package p
			import "twok/testing/lab"
			var full = os.Getenv("TWOK_P") == "full"
			var slow = flag.Bool("slow", false, "")
			func start(t *testing.T) { if !full { t.Skip() } }
			func TestFull(t *testing.T) { t.Run("", func(t *testing.T) { start(t) }) }
			func TestLong(t *testing.T) { lab.Long(t) }
			func TestSlow(t *testing.T) { if !*slow { t.SkipNow() } }
			func FuzzIt(f *testing.F) {}`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	renamed := commandsOf("go test ./p -run '^Test(Full|Gone)$|Slow/x'")[0]
	if got := s.staleNames(renamed); !slices.Equal(got, []string{"^TestGone$"}) {
		t.Errorf("the stale names are %q", got)
	}
	const complete = "TWOK_P=full go test -tags tag ./p -slow -fuzz It"
	const all = "TWOK_P p.FuzzIt p.TestFull p.TestLong p.TestSlow p.TestTag"
	for _, c := range []struct{ old, new, want string }{
		{"./p", "./...", ""},
		{"./p", "./q", all},
		{"./p", "./p -c", all},
		{"=full", "=1", "TWOK_P p.TestFull"},
		{"-tags tag", "", "p.TestTag"},
		{"-slow", "", "p.TestSlow"},
		{"-fuzz It", "", "p.FuzzIt"},
		{"./p", "./p -short", "p.TestLong"},
		{"./p", "./p -skip 'Tag|Long'", "p.TestLong p.TestTag"},
		{"./p", "./p -run 'Full/(Tag|x)|Long|Slow'", "p.TestTag"},
	} {
		recipe := strings.Replace(complete, c.old, c.new, 1)
		if got := strings.Join(s.orphans(commandsOf(recipe)), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", recipe, got, c.want)
		}
	}
}
