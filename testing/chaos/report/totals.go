package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// totals is a run's line.
type totals struct {
	Started time.Time      `json:"started"`
	Seconds float64        `json:"seconds"`
	Seed    uint64         `json:"seed"`
	Flags   []string       `json:"flags,omitempty"`
	Select  string         `json:"select,omitempty"`
	Planned int            `json:"planned"`
	Ran     int            `json:"ran"`
	Red     []string       `json:"red"`
	RedDirs []string       `json:"red_dirs,omitempty"`
	Claims  int            `json:"claims"`
	Ops     int            `json:"operations"`
	Acked   int            `json:"acknowledged_writes"`
	Unknown int            `json:"unknown"`
	ByFault map[string]int `json:"by_fault"`

	Broken int                  `json:"broken_assumptions"`
	Traces map[TraceVerdict]int `json:"traces"`

	Links      string           `json:"links,omitempty"`
	ByTakeover map[string]Count `json:"by_takeover"`
	ByKind     map[string]Count `json:"by_kind,omitempty"`
}

// readTotals returns the runs of a file, which may be missing, each with its line.
func readTotals(path string) (runs []totals, lines [][]byte, err error) {
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, err
	}
	for l := range bytes.Lines(data) {
		var x totals
		if err := json.Unmarshal(l, &x); err != nil {
			return nil, nil, fmt.Errorf("%s: %q: %w", path, l, err)
		}
		runs, lines = append(runs, x), append(lines, bytes.TrimRight(l, "\n"))
	}
	return runs, lines, nil
}

// SaveTotals writes the run's totals as one line of a file, which is created if needed, and
// replaces the run's earlier line. It is called after each scenario, so the totals survive a killed
// run. Runs may share the file. After an error the file is unchanged.
func (r *Run) SaveTotals(path string) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("save the run's totals: %w", err)
		}
	}()
	own := totals{
		Started: r.Started.UTC(), Seconds: r.Seconds, Seed: r.Seed, Flags: r.Flags, Select: r.Select,
		Planned: len(r.Planned), Ran: r.Ran, Claims: r.Claims, Ops: r.Ops, Acked: r.Acked,
		Unknown: r.Unknown, ByFault: r.ByFault, Broken: r.Broken, Traces: r.Traces,
		Links: r.Links, ByTakeover: map[string]Count{}, ByKind: map[string]Count{},
	}
	for _, x := range r.Results {
		own.ByTakeover[x.Takeover] = own.ByTakeover[x.Takeover].plus(countOf(x))
		own.ByKind[kindOf(x.Name)] = own.ByKind[kindOf(x.Name)].plus(countOf(x))
		if x.Red() {
			own.Red = append(own.Red, x.Name)
			own.RedDirs = append(own.RedDirs, x.Dir)
		}
	}
	line, err := json.Marshal(own)
	if err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }() // and with it the lock
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", dir.Name(), err)
	}
	runs, lines, err := readTotals(path)
	if err != nil {
		return err
	}
	var out []byte
	for i, x := range runs {
		if x.Seed != own.Seed || !x.Started.Equal(own.Started) {
			out = append(append(out, lines[i]...), '\n')
		}
	}
	tmp := path + ".new"
	if err := os.WriteFile(tmp, append(append(out, line...), '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(tmp, path)
}
