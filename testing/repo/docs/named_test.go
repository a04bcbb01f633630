package docs

import (
	"cmp"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../../.."

// Each page and anchor that the program, an alert, a unit or a manifest names is there.
func TestPagesNamedOutsideTheManual(t *testing.T) {
	named := regexp.MustCompile(`\b(docs/[A-Za-z/-]+\.md)(?:#([a-z0-9-]+))?`)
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

// Each page and anchor that the last release's program or alerts print is still there, apart from
// the pages that the changelog lists as merged.
func TestPagesNamedByReleases(t *testing.T) {
	for name := range strings.FieldsSeq(read(t, "testdata/released.txt")) {
		page, anchor, _ := strings.Cut(name, "#")
		if has, err := anchors(filepath.Join(root, page)); err != nil || anchor != "" && has[anchor] == 0 {
			t.Errorf("a release names %s, which is not there (%v)", name, err)
		}
	}
}

// The program also names an anchor as a constant with its page, followed by "#anchor".
func TestAnchorsOfConstants(t *testing.T) {
	var (
		constant = regexp.MustCompile(`(\w+) += "(docs/[a-z/-]+\.md)"`)
		use      = regexp.MustCompile(`(?:(\w+)\.)?(\w+) ?\+\s*"#([a-z0-9-]+)`)
	)
	sources, pages := productSources(t), map[string]string{}
	for file, source := range sources {
		for _, m := range constant.FindAllStringSubmatch(source, -1) {
			pages[filepath.Base(filepath.Dir(file))+"."+m[1]] = m[2]
		}
	}
	n := 0
	for file, source := range sources {
		for _, m := range use.FindAllStringSubmatch(source, -1) {
			page, ok := pages[cmp.Or(m[1], filepath.Base(filepath.Dir(file)))+"."+m[2]]
			if !ok {
				continue
			}
			n++
			if has, err := anchors(filepath.Join(root, page)); err != nil || has[m[3]] == 0 {
				t.Errorf("%s names %s#%s, which is not there (%v)", file, page, m[3], err)
			}
		}
	}
	if n < 10 {
		t.Errorf("only %d anchors were checked", n)
	}
}

// productSources returns the text of each Go file of the program, by its path.
func productSources(t *testing.T) map[string]string {
	t.Helper()
	sources := map[string]string{}
	collect := func(file string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go") {
			sources[file] = read(t, file)
		}
		return err
	}
	for _, dir := range []string{"arbiter", "cmd", "internal"} {
		if err := filepath.WalkDir(filepath.Join(root, dir), collect); err != nil {
			t.Fatal(err)
		}
	}
	return sources
}

// The page for an outage quotes twok status, so that a reader finds the row by its words.
func TestQuotesOfTheStatus(t *testing.T) {
	var status strings.Builder
	for file, source := range productSources(t) {
		if filepath.Base(filepath.Dir(file)) == "status" {
			status.WriteString(source)
		}
	}
	page := read(t, root+"/docs/tasks/no-writes.md")
	quotes := regexp.MustCompile(`"([^"\n]+)"`).FindAllStringSubmatch(page, -1)
	if len(quotes) < 5 {
		t.Errorf("only %d quotes", len(quotes))
	}
	for _, quote := range quotes {
		if !strings.Contains(status.String(), quote[1]) {
			t.Errorf("docs/tasks/no-writes.md quotes %s, which twok status does not say", quote[0])
		}
	}
}

// README leads to each page, or to the page of its topic.
func TestEveryPageIsListed(t *testing.T) {
	listed := map[string]bool{}
	indexes := []string{readme, root + "/docs/arbiters/README.md", root + "/docs/backup.md"}
	for _, index := range indexes {
		for _, m := range link.FindAllStringSubmatch(read(t, index), -1) {
			listed[filepath.Join(filepath.Dir(index), m[1])] = true
		}
	}
	for _, pattern := range []string{"*.md", "tasks/*.md", "arbiters/*.md"} {
		pages, err := filepath.Glob(filepath.Join(root, "docs", pattern))
		if err != nil || len(pages) == 0 {
			t.Fatalf("no pages %s: %v", pattern, err)
		}
		for _, page := range pages {
			if !listed[page] {
				t.Errorf("README.md does not lead to %s", page)
			}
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
