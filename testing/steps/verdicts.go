package steps

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// verdictsFile has the last result of each step, so that another machine can resume a run.
// Without a path it keeps nothing.
type verdictsFile struct {
	path  string
	mu    sync.Mutex
	steps map[string]keptResult
}

// keptResult is a result without its log, which stays on the machine that ran the step.
type keptResult struct {
	result
	Inputs          string `json:"inputs"`
	EarlierFailures int    `json:"earlier_failures"`
}

func openVerdicts(path, checkout string) (*verdictsFile, error) {
	f := &verdictsFile{path: path, steps: map[string]keptResult{}}
	if path == "" {
		return f, nil
	}
	full, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(full, checkout+"/") {
		return nil, fmt.Errorf("writing %s would change the checkout that is tested; "+
			"name a file outside it", path)
	}
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f, f.write() // fails now, and not after the first step
	case err != nil:
		return nil, err
	}
	if err := json.Unmarshal(data, &f.steps); err != nil || f.steps == nil {
		return nil, fmt.Errorf("%s is not a file of verdicts; name another one, or a new one", path)
	}
	return f, nil
}

// later returns the file's result for these inputs if it is later than this machine's last one. It
// counts the failures as lastAttempt does.
func (f *verdictsFile) later(step, inputs string, last result, failures int) (result, int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	kept := f.steps[step]
	if kept.Inputs != inputs {
		return last, failures
	}
	if kept.Verdict == failed {
		kept.EarlierFailures++
	}
	if kept.Began.After(last.Began) {
		last = kept.result
	}
	return last, max(failures, kept.EarlierFailures)
}

func (f *verdictsFile) keep(inputs string, r result) error {
	if f.path == "" || r.Verdict == interrupted {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	r.Log = ""
	r.Cause = ""
	f.steps[r.Step] = keptResult{result: r, Inputs: inputs, EarlierFailures: r.failures}
	return f.write()
}

func (f *verdictsFile) write() error {
	data, err := json.MarshalIndent(f.steps, "", "\t")
	if err != nil {
		return err
	}
	next := f.path + ".new"
	if err := os.WriteFile(next, append(data, '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(next, f.path)
}
