package scenario

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"twok/testing/lab"
)

// The patches that plant bugs apply to the current code. Each has a row in testing/chaos/README.md
// that names a cell which detects it.
func TestBrokenPrograms(t *testing.T) {
	root, err := lab.Root()
	if err != nil {
		t.Fatal(err)
	}
	doc, err := os.ReadFile(filepath.Join(root, "testing", "chaos", "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	cells := map[string]bool{}
	for _, c := range Matrix() {
		cells[c.Name()] = true
	}
	patches, err := filepath.Glob("testdata/*.patch")
	if err != nil || len(patches) == 0 {
		t.Fatalf("%q, %v", patches, err)
	}
	listed := map[string]bool{} // by the table: a name in bold has a patch
	inBold, inCode := regexp.MustCompile("^\\| \\*\\*`([a-z0-9-]+)`\\*\\*"), regexp.MustCompile("`([^` ]+/[^` ]+)`")
	for line := range strings.Lines(string(doc)) {
		name := inBold.FindStringSubmatch(line)
		if name == nil {
			continue
		}
		listed[name[1]] = true
		seen := false
		for _, c := range inCode.FindAllStringSubmatch(line, -1) {
			seen = seen || cells[c[1]]
		}
		if !seen {
			t.Errorf("testing/chaos/README.md names no cell of the matrix that shows %s: %s", name[1], line)
		}
	}
	for _, p := range patches {
		name := strings.TrimSuffix(filepath.Base(p), ".patch")
		if !listed[name] {
			t.Errorf("testing/chaos/README.md has no row on %s", p)
		}
		delete(listed, name)
		abs, err := filepath.Abs(p)
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("git", "apply", "--check", abs)
		cmd.Dir = root
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", p, err, out)
		}
	}
	for name := range listed {
		t.Errorf("testing/chaos/README.md has a row on %s, and testdata no patch", name)
	}
}
