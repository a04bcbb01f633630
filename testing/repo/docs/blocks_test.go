package docs

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"twok/testing/lab"
)

const literal = `("(?:[^"\\]|\\.)+")`

var (
	commandBlock = regexp.MustCompile("(?ms)^ *```sh\n.*?^ *```$")
	directCall   = regexp.MustCompile(`ManualCommands\([\w.]+, "([^"]+)", ` + literal + `\)`)
	// These methods take the name of a page in docs/tasks.
	taskCall = regexp.MustCompile(`\.(?:printed|page)\((?:[\w.]+, )?"([a-z-]+)", ` + literal + `\)`)
	// A wrapper calls lab.ManualCommands with a page of its own, and its callers pass only the text.
	wrapper     = regexp.MustCompile(`ManualCommands\([\w.]+, "([^"]+)", \w+\)`)
	wrappedCall = regexp.MustCompile(`\b(?:printed|page|docCommands|runManualBlock)\(` +
		`(?:(?:\w+|""), )?` + literal + `(?:\)|, \w+\.\.\.)`)
)

// The long tests find the manual's commands by a text in their block. Without this test, a page
// that was reworded would fail only hours into a release's run.
func TestBlocksThatOtherTestsRun(t *testing.T) {
	sources := testSources(t)
	wrappedPages := map[string][]string{} // by directory
	for file, source := range sources {
		for _, m := range wrapper.FindAllStringSubmatch(source, -1) {
			wrappedPages[filepath.Dir(file)] = append(wrappedPages[filepath.Dir(file)], m[1])
		}
	}
	found := 0
	for file, source := range sources {
		for _, call := range directCall.FindAllStringSubmatch(source, -1) {
			found++
			lab.ManualCommands(t, call[1], unquote(t, call[2]))
		}
		for _, call := range taskCall.FindAllStringSubmatch(source, -1) {
			found++
			lab.ManualCommands(t, "tasks/"+call[1]+".md", unquote(t, call[2]))
		}
		for _, call := range wrappedCall.FindAllStringSubmatch(source, -1) {
			found++
			pages, text := wrappedPages[filepath.Dir(file)], unquote(t, call[1])
			hasOne := func(page string) bool { return blocksWith(t, page, text) == 1 }
			if !slices.ContainsFunc(pages, hasOne) {
				t.Errorf("%s: none of %v has exactly one block with %q", file, pages, text)
			}
		}
	}
	if found < 80 {
		t.Errorf("found only %d calls", found)
	}
}

// A secret on a command line shows in the list of processes, and stays in the shell's history.
func TestNoSecretOnACommandLine(t *testing.T) {
	secret := regexp.MustCompile(`--(?:[a-z-]*password|(?:sas-)?token|(?:certificate|account)-key)` +
		`[ =]|--user[ =]\S+:|\b\w*(?:PASSWORD|SECRET_ACCESS_KEY|SAS_TOKEN|STORAGE_KEY)=`)
	for _, page := range documents(t) {
		for _, block := range commandBlock.FindAllString(read(t, page), -1) {
			if found := secret.FindString(block); found != "" {
				t.Errorf("%s has a command with %q; read the secret from a file", page, found)
			}
		}
	}
}

// testSources returns the text of each test below testing, by its path.
func testSources(t *testing.T) map[string]string {
	t.Helper()
	sources := map[string]string{}
	err := filepath.WalkDir(root+"/testing", func(file string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(file, "_test.go") {
			sources[file] = read(t, file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sources
}

func blocksWith(t *testing.T, page, text string) int {
	t.Helper()
	n := 0
	for _, block := range commandBlock.FindAllString(read(t, filepath.Join(root, "docs", page)), -1) {
		if strings.Contains(block, text) {
			n++
		}
	}
	return n
}

func unquote(t *testing.T, quoted string) string {
	t.Helper()
	text, err := strconv.Unquote(quoted)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
