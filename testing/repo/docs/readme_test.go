package docs

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"twok/testing/lab"
)

const readme = "../../../README.md"

// The demo prints the lines in docs/concepts.md, but for numbers and for which site leads.
func TestDemoOutput(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-full runs this")
	}
	_, rest, _ := strings.Cut(read(t, root+"/docs/concepts.md"), "\n`make demo`")
	_, rest, _ = strings.Cut(rest, "```text\n")
	printed, _, ok := strings.Cut(rest, "```")
	if !ok || strings.Count(printed, "\n") != 8 {
		t.Fatalf("docs/concepts.md shows this of the demo: %q", printed)
	}
	etcd, err := lab.Etcd(t.Context(), "3.7", os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(lab.Context(t), lab.Twok(t), "demo", "--etcd", etcd.Etcd).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	plain := func(text string) []string {
		text = regexp.MustCompile(`[0-9]+`).ReplaceAllString(text, "0")
		text = regexp.MustCompile(`\b[ab]\b`).ReplaceAllString(text, "x")
		return strings.Split(regexp.MustCompile(` +`).ReplaceAllString(text, " "), "\n")
	}
	lines := plain(string(out))
	for _, line := range plain(printed) {
		i := slices.Index(lines, line)
		if i < 0 {
			t.Fatalf("the demo does not print %q, or not there:\n%s", line, out)
		}
		lines = lines[i+1:]
	}
}

// The targets of make that the documents name are there.
func TestMakeTargets(t *testing.T) {
	makefile := read(t, "../../../Makefile")
	n := 0
	for _, file := range documents(t) {
		for _, m := range regexp.MustCompile("(?m)(?:`|^)make ([a-z][a-z0-9-]*)").FindAllStringSubmatch(read(t, file), -1) {
			n++
			if !regexp.MustCompile(fmt.Sprintf(`(?m)^([a-z0-9-]+ )*%s( [a-z0-9-]+)*:`, regexp.QuoteMeta(m[1]))).MatchString(makefile) {
				t.Errorf("%s: make %s: the Makefile has no such target", file, m[1])
			}
		}
	}
	if n < 20 {
		t.Errorf("only %d targets were checked", n)
	}
}
