package lab

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// ManualCommands returns the one block of commands in a page of the manual that contains text.
func ManualCommands(t testing.TB, page, text string) string {
	t.Helper()
	root, err := Root()
	if err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(filepath.Join(root, "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	blocks := regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```$")
	for _, m := range blocks.FindAllStringSubmatch(string(whole), -1) {
		if strings.Contains(m[1], text) {
			found = append(found, m[1])
		}
	}
	if len(found) != 1 {
		t.Fatalf("docs/%s has %d blocks with %q", page, len(found), text)
	}
	return found[0]
}

// Pasting returns commands that get a line as their input.
func Pasting(line, commands string) string {
	return "{ " + strings.TrimSpace(commands) + "\n} <<<'" + strings.TrimSpace(line) + "'"
}
