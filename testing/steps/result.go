package steps

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// verdict is how a step has ended.
type verdict string

const (
	passed      verdict = "ok"
	failed      verdict = "FAILED"
	leftOut     verdict = "LEFT OUT"
	interrupted verdict = "INTERRUPTED"
	// outdated is a pass during which the inputs have changed, so that it is true of neither state.
	outdated verdict = "OUTDATED"
)

// result is one attempt at a step.
type result struct {
	Step    string        `json:"step"`
	Verdict verdict       `json:"verdict"`
	Cause   string        `json:"cause,omitempty"`
	Commit  string        `json:"commit"`
	Kernel  string        `json:"kernel,omitempty"`
	Began   time.Time     `json:"began"`
	Took    time.Duration `json:"took_ns"`
	CPU     time.Duration `json:"cpu_ns"`
	Log     string        `json:"log,omitempty"` // empty if the step was not begun on this machine

	reused   bool
	failures int // of earlier attempts with the same inputs
}

// String is the step's line in the summary.
func (r result) String() string {
	line := fmt.Sprintf("%-11s %-24s", r.Verdict, r.Step)
	if r.Began.IsZero() {
		return line + " " + r.Cause
	}
	origin := "ran"
	if r.reused {
		origin = "reused from " + r.Began.Format("2006-01-02 15:04")
	}
	line += fmt.Sprintf(" %5.0f s, CPU %4.0f s, %s at %s on kernel %s",
		r.Took.Seconds(), r.CPU.Seconds(), origin, r.Commit, r.Kernel)
	if r.failures > 0 {
		line += fmt.Sprintf("; earlier failures with the same inputs: %d", r.failures)
	}
	if r.Verdict != passed {
		line += "; " + r.Cause + "; see " + r.Log
	}
	return line
}

// save puts the result beside its log.
func (r result) save() error {
	data, err := json.MarshalIndent(r, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(strings.TrimSuffix(r.Log, ".log")+".json", append(data, '\n'), 0o644)
}

// lastAttempt returns the newest result in dir, and counts the failures there. An interruption says
// nothing about the inputs, so it is passed over.
func lastAttempt(dir string) (last result, failures int, err error) {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return result{}, 0, err
	}
	for _, f := range files {
		if filepath.Ext(f.Name()) != ".json" {
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return result{}, 0, err
		}
		var r result
		if json.Unmarshal(data, &r) != nil {
			r = result{} // a crash has cut it off, and the step runs again
		}
		if r.Verdict == failed {
			failures++
		}
		if r.Verdict != interrupted {
			last = r
		}
	}
	return last, failures, nil
}

// keepFor is how long the results for one set of inputs stay after their last attempt.
const keepFor = 30 * 24 * time.Hour

func removeOldResults(store string, now time.Time) error {
	dirs, err := fs.Glob(os.DirFS(store), "*/*")
	for _, dir := range dirs {
		dir = filepath.Join(store, dir)
		if info, statErr := os.Stat(dir); statErr == nil && now.Sub(info.ModTime()) > keepFor {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return err
}
