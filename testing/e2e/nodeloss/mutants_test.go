package nodeloss

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"twok/testing/lab"
)

var plantFaults = flag.Bool("mutants", false, "run TestMutants")

func source(t *testing.T, file string) (path, text string) {
	path, err := filepath.Abs(filepath.Join("../../../internal/nodeloss", file))
	if err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return path, string(content)
}

// plantedSources returns texts by path.
func plantedSources(t *testing.T) map[string]string {
	texts := map[string]string{}
	for _, p := range plantings {
		file, text := source(t, p.file)
		if n := strings.Count(text, p.text); n != 1 {
			t.Fatalf("%s has %q %d times: adapt the planting", p.file, p.text, n)
		}
		with := strings.ReplaceAll(p.with, "@", p.text)
		texts[file] = strings.Replace(cmp.Or(texts[file], text), p.text, with, 1)
		texts[filepath.Join(filepath.Dir(file), "switchboard.go")] = switchboard
	}
	return texts
}

func TestFaultsFitTheCode(t *testing.T) {
	plantedSources(t)
	_, table := source(t, "refusals.go")
	rows := regexp.MustCompile(`(?m)^\t\{"([\w-]+)", `).FindAllStringSubmatch(table, -1)
	if len(rows) == 0 {
		t.Error("no row of the table of refusals is found")
	}
	for _, row := range rows {
		if !slices.ContainsFunc(mutants, func(m mutant) bool { return m.name == row[1] }) {
			t.Errorf("the refusal %s has no mutant", row[1])
		}
	}
}

func buildMutants(t *testing.T) (program string) {
	dir := t.TempDir()
	save := func(name string, content []byte) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for file, text := range plantedSources(t) {
		overlay.Replace[file] = save(filepath.Base(file), []byte(text))
	}
	text, _ := json.Marshal(overlay) // this type cannot fail
	program = filepath.Join(dir, "mutants.test")
	build := exec.Command("nice", "go", "test", "-c",
		"-overlay", save("overlay.json", text), "-o", program)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// TestMutants runs each scenario on this process's control plane, until it fails in the expected
// words. Any other failure, such as a timeout, does not count.
func TestMutants(t *testing.T) {
	lab.WantKubernetes(t)
	if !*plantFaults {
		t.Skip("make check STEP=mutants-nodeloss runs this")
	}
	program := buildMutants(t)
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			processes, err := lab.NewProcesses(nil)
			if err != nil {
				t.Fatal(err)
			}
			defer processes.Close()
			env := []string{"TWOK_MUTANT=" + m.name, planeVariable + "=" + kubeconfig, "TMPDIR=" + dir}
			p, err := processes.Start("mutant", filepath.Join(dir, "log"), env,
				program, "-test.v", "-test.run", "^Test"+m.scenario+"$")
			if err != nil {
				t.Fatal(err)
			}
			for ; ; time.Sleep(pollInterval) {
				hasEnded := !p.Alive()
				out, err := os.ReadFile(p.Log)
				if bytes.Contains(out, []byte(m.failure)) {
					return
				}
				if hasEnded || err != nil {
					t.Fatalf("Test%s has not said %q (%v):\n%s", m.scenario, m.failure, err, out)
				}
			}
		})
	}
}
