package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"twok/internal/release"
	"twok/internal/ui"
	"twok/testing/lab"
)

// Each way to ask for a command's help gives the same text.
func TestHelpCommand(t *testing.T) {
	eachCommand(app().Commands, nil, func(words []string, c *cli.Command) {
		_, want, _ := cliSession(t, append(slices.Clone(words), "--help")...)
		if !strings.Contains(want, commandName(words)+" - "+c.Usage) {
			t.Errorf("%q --help: %s", words, want)
		}
		last := len(words) - 1
		for _, args := range [][]string{
			append([]string{"help"}, words...),
			append([]string{"--help"}, words...),
			slices.Concat(words[:last], []string{"help"}, words[last:]),
		} {
			if code, got, errs := cliSession(t, args...); code != 0 || got != want {
				t.Errorf("%q: exit %d: %s%s", args, code, got, errs)
			}
		}
	})
	if code, got, _ := cliSession(t, "help"); code != 0 || !strings.Contains(got, "COMMANDS:") {
		t.Errorf("help: exit %d: %s", code, got)
	}
}

func TestMistypedCommandLines(t *testing.T) {
	for line, want := range map[string]string{
		"stauts":                 "did you mean `twok status`?",
		"stauts --help":          "did you mean `twok status`?",
		"help stauts":            "did you mean `twok status`?",
		"Agent":                  "did you mean `twok agent`?",
		"lost":                   "did you mean `twok lost-writes`?",
		"arbiter shwo":           "did you mean `twok arbiter show`?",
		"help arbiter shwo":      "did you mean `twok arbiter show`?",
		"serve":                  "did you mean `twok arbiter serve`?",
		"nonsense":               "see `twok --help`",
		"x":                      "see `twok --help`",
		"status --arbitter x":    "did you mean `--arbiter`?",
		"--json status":          "flags follow their command: twok COMMAND --json",
		"agent etcd --name a":    "put etcd's command after --",
		"version now --json":     `takes no argument, got "now"`,
		"drain a --timeout":      "flag needs an argument: -timeout",
		"wal inspect . --tail x": `--tail is "x": expected an integer`,
	} {
		code, out, errs := cliSession(t, strings.Fields(line)...)
		if code != ui.ExitUsage || out != "" || !strings.Contains(errs, want) {
			t.Errorf("%s: exit %d: %s%s, want %q", line, code, out, errs, want)
		}
	}
}

func TestFlagsAfterArguments(t *testing.T) {
	for line, want := range map[string]string{
		"drain a --arbiter u --json":       "drain --arbiter u --json -- a",
		"drain --json a --arbiter=u":       "drain --json --arbiter=u -- a",
		"drain a --help":                   "drain --help",
		"drain help":                       "drain -- help",
		"drain a --arbiter --help":         "drain --arbiter --help -- a",
		"wal inspect - --json":             "wal inspect --json -- -",
		"wal inspect --json -- --tail":     "wal inspect --json -- --tail",
		"agent --arbiter u -- etcd --help": "agent --arbiter u -- etcd --help",
	} {
		got, err := flagsFirst(app(), strings.Fields("twok "+line))
		if err != nil || strings.Join(got, " ") != "twok "+want {
			t.Errorf("%s: %q, %v, want %s", line, got, err, want)
		}
	}
}

func TestManPage(t *testing.T) {
	if _, err := exec.LookPath("groff"); err != nil {
		lab.Long(t)
		lab.Missing(t, "install groff-base")
	}
	_, page, _ := cliSession(t, "help", "--man")
	var warnings strings.Builder
	groff := exec.Command("groff", "-man", "-ww", "-Tascii", "-P-cbou", "-rLL=200n")
	groff.Stdin, groff.Stderr = strings.NewReader(page), &warnings
	text, err := groff.Output()
	if err != nil || warnings.Len() > 0 {
		t.Fatalf("groff: %v: %s", err, &warnings)
	}
	for _, want := range []string{"twok " + release.Version, "twok arbiter serve\n",
		"twok drain MEMBER\n", "--claim-after TIME", "[$TWOK_CLAIM_AFTER]", "Exit codes:"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the man page lacks %q", want)
		}
	}
}

func TestChangelogBeginsWithThisVersion(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "..", "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	released := strings.Replace(string(text), "\n## Unreleased\n", "", 1)
	_, first, _ := strings.Cut(released, "\n## ")
	if !strings.HasPrefix(first, release.Version+"\n") {
		t.Errorf("the first section of CHANGELOG.md is not %s", release.Version)
	}
}
