package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../../.."

// Each page and anchor that the program, an alert, a unit or a manifest names is there.
func TestPagesNamedOutsideTheManual(t *testing.T) {
	named := regexp.MustCompile(`\b(docs/[a-z/-]+\.md)(?:#([a-z0-9-]+))?`)
	n := 0
	check := func(file string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasSuffix(file, "_test.go") {
			return err
		}
		for _, m := range named.FindAllStringSubmatch(read(t, file), -1) {
			n++
			has, err := anchors(filepath.Join(root, m[1]))
			// An anchor that ends with a hyphen is completed by the program: #check-NAME.
			if err != nil || m[2] != "" && !strings.HasSuffix(m[2], "-") && has[m[2]] == 0 {
				t.Errorf("%s names %s, which is not there (%v)", file, m[0], err)
			}
		}
		return nil
	}
	for _, dir := range []string{"arbiter", "cmd", "deploy", "internal", "rejoin", "walsurgery"} {
		if err := filepath.WalkDir(filepath.Join(root, dir), check); err != nil {
			t.Fatal(err)
		}
	}
	if n < 20 {
		t.Errorf("only %d names were checked", n)
	}
}

// Each page and anchor that a released program, alert, unit or manifest names is still there.
func TestPagesNamedByReleases(t *testing.T) {
	for name := range strings.FieldsSeq(read(t, "testdata/released.txt")) {
		page, anchor, _ := strings.Cut(name, "#")
		if has, err := anchors(filepath.Join(root, page)); err != nil || anchor != "" && has[anchor] == 0 {
			t.Errorf("a release names %s, which is not there (%v)", name, err)
		}
	}
}

// Each task is reached from the page that leads from a symptom to a task.
func TestEveryTaskIsListed(t *testing.T) {
	index := read(t, root+"/docs/operations.md")
	tasks, err := fs.Glob(os.DirFS(root+"/docs"), "tasks/*.md")
	if err != nil || len(tasks) == 0 {
		t.Fatalf("no tasks: %v", err)
	}
	for _, task := range tasks {
		if !strings.Contains(index, "]("+task+")") {
			t.Errorf("docs/operations.md does not lead to %s", task)
		}
	}
}

// Each test and scenario that concepts.md gives as evidence exists.
func TestEvidenceExists(t *testing.T) {
	var source strings.Builder
	collect := func(file string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(file, ".go") {
			source.WriteString(read(t, file))
		}
		return err
	}
	for _, dir := range []string{"internal", "testing"} {
		if err := filepath.WalkDir(filepath.Join(root, dir), collect); err != nil {
			t.Fatal(err)
		}
	}
	page := read(t, filepath.Join(root, "docs/concepts.md"))
	lastCell := regexp.MustCompile("(?m)\\| (`[\\w-]+`(?:, `[\\w-]+`)*) \\|$")
	rows := lastCell.FindAllStringSubmatch(page, -1)
	if len(rows) < 10 {
		t.Errorf("only %d rows name their evidence", len(rows))
	}
	for _, row := range rows {
		for name := range strings.SplitSeq(strings.ReplaceAll(row[1], "`", ""), ", ") {
			if !strings.Contains(source.String(), "func "+name+"(") &&
				!strings.Contains(source.String(), `Name: "`+name+`"`) {
				t.Errorf("docs/concepts.md names %s, which is no test and no scenario", name)
			}
		}
	}
}
