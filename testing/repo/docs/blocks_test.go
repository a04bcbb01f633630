package docs

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"twok/testing/lab"
)

// The long tests find the manual's commands by a text in their block. Without this test, a page
// that was reworded would fail only hours into a release's run.
func TestBlocksThatOtherTestsRun(t *testing.T) {
	var (
		block  = regexp.MustCompile("(?ms)^ *```sh\n.*?^ *```$")
		direct = regexp.MustCompile(`ManualCommands\([\w.]+, "([^"]+)", "([^"\\]+)"\)`)
		// These functions call lab.ManualCommands with a page of their own.
		wrapped = regexp.MustCompile(`\b(?:printed|page)\((?:[^(),]+, )?"([^"\\]+)"\)`)
	)
	commands := ""
	for _, page := range documents(t) {
		commands += strings.Join(block.FindAllString(read(t, page), -1), "")
	}
	found := 0
	err := filepath.WalkDir(root+"/testing", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, "_test.go") {
			return err
		}
		source := read(t, file)
		for _, call := range direct.FindAllStringSubmatch(source, -1) {
			found++
			lab.ManualCommands(t, call[1], call[2])
		}
		for _, call := range wrapped.FindAllStringSubmatch(source, -1) {
			found++
			if !strings.Contains(commands, call[1]) {
				t.Errorf("%s: no block of the manual has %q", file, call[1])
			}
		}
		return nil
	})
	if err != nil || found < 50 {
		t.Errorf("found %d calls: %v", found, err)
	}
}
