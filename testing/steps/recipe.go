package steps

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// script returns the step's call of make with these options, which may be empty, and its commands.
func (s Step) script(options string) (callOfMake string, commands []string) {
	fill := strings.NewReplacer("{part}", s.part).Replace
	switch {
	case s.Make != "":
		callOfMake = "make --no-print-directory " + options + " " + fill(s.Make)
	case s.Run == nil:
		callOfMake = "make --no-print-directory " + options + " " + s.Target
	}
	for _, command := range s.Run {
		if strings.Contains(command, "go test ") {
			command += " " + s.flags
		}
		commands = append(commands, fill(command))
	}
	return callOfMake, commands
}

// Recipe returns the commands that the step would run in this checkout, one on each line.
func (s Step) Recipe(ctx context.Context, checkout string) (string, error) {
	callOfMake, commands := s.script("--always-make --dry-run")
	text, err := output(ctx, checkout, "bash", "-c", callOfMake)
	text = strings.ReplaceAll(text, "\\\n", " ")
	return strings.Join(append([]string{text}, commands...), "\n"), err
}

var (
	packageWord = regexp.MustCompile(`\s\./(\S+)`)
	exceptions  = regexp.MustCompile(` -except (\S+)`) // a flag of maketest
)

// NamesPackage says whether commands name the package in this directory, or a pattern with it.
func NamesPackage(commands, dir string) bool {
	m := exceptions.FindStringSubmatch(commands)
	if m != nil && slices.Contains(strings.Split(m[1], ","), dir) {
		return false
	}
	for _, m := range packageWord.FindAllStringSubmatch(commands, -1) {
		parent, isPattern := strings.CutSuffix(m[1], "...")
		if isPattern && strings.HasPrefix(dir+"/", parent) || strings.TrimSuffix(m[1], "/") == dir {
			return true
		}
	}
	return false
}

func output(ctx context.Context, dir, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), makeVariables())
	cmd.Stderr = &stderr
	text, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err,
			bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(text)), nil
}

// makeVariables passes on the variables of the calling make, but none of its options. With -i, for
// example, a step that fails would be stored as a pass.
func makeVariables() string {
	_, variables, _ := strings.Cut(os.Getenv("MAKEFLAGS"), "-- ")
	return "MAKEFLAGS=-- " + variables
}
