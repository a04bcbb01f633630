package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// raceLog begins the name of the file into which a process writes its data races.
const raceLog = "data-race"

// haveCompiler says whether there is the C compiler that the race detector needs. If there is none,
// it says so on out, in the words that package steps takes for a step that was left out.
func haveCompiler(ctx context.Context, out io.Writer) (bool, error) {
	text, err := exec.CommandContext(ctx, "go", "env", "CC").Output()
	if err != nil {
		return false, fmt.Errorf("go env CC: %w", err)
	}
	cc, _, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	if _, err := exec.LookPath(cc); err != nil {
		fmt.Fprintf(out, "left out: the race detector needs cgo, and the C compiler %s is missing; install it\n", cc)
		return false, nil
	}
	return true, nil
}

// reportRacesTo makes the tests, and each twok that they start, write data races to files in dir.
// A test does not read all that an agent prints, and it may kill the agent.
func reportRacesTo(dir string) error {
	return os.Setenv("GORACE", fmt.Sprintf("atexit_sleep_ms=0 log_path='%s'", filepath.Join(dir, raceLog)))
}

// printRaces prints the reports in dir, and returns an error if there are any.
func printRaces(dir string, out io.Writer) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	n := 0
	for _, f := range files {
		if !strings.HasPrefix(f.Name(), raceLog+".") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return err
		}
		n++
		if n <= 5 { // many agents report the same race
			fmt.Fprintf(out, "%s:\n%s", f.Name(), text[:min(len(text), 20_000)])
		}
	}
	if n > 0 {
		return fmt.Errorf("%d processes had data races; the reports are %s.*", n, filepath.Join(dir, raceLog))
	}
	return nil
}
