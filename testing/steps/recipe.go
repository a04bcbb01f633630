package steps

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// Recipe returns the commands that make would run for the step in this checkout, one on each line.
func (s Step) Recipe(ctx context.Context, checkout string) (string, error) {
	text, err := output(ctx, checkout, "make", append(s.makeArguments(), "--dry-run")...)
	return strings.ReplaceAll(text, "\\\n", " "), err
}

var packageWord = regexp.MustCompile(`\s\./(\S+)`)

// NamesPackage says whether commands name the package in this directory, or a pattern with it.
func NamesPackage(commands, dir string) bool {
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
