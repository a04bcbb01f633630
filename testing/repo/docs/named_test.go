package docs

import (
	"io/fs"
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
