package trace

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"

	"twok/internal/pair/agent"
)

// Line is a line of a trace with where it is from.
type Line struct {
	agent.Line
	Site int    // 0 or 1
	File string // for people
	No   int    // in its file, from one
}

func (l *Line) String() string {
	s := fmt.Sprintf("%s:%d: %s, %s", l.File, l.No, string("ab"[l.Site]), l.Event)
	if l.Outcome != "" {
		s += " " + l.Outcome
	}
	if l.Ticks > 0 {
		s += fmt.Sprintf(" ×%d", l.Ticks)
	}
	s += fmt.Sprintf(": %s -> %s (%s)", l.From, l.To, l.Reason)
	if len(l.Actions) > 0 {
		s += fmt.Sprint(" ", l.Actions)
	}
	return s
}

// Read reads the traces of the agents of site a and b, and merges them by time. A last line without
// an end is left out: its writer was killed.
func Read(a, b string) ([]Line, error) {
	var all []Line
	for i, path := range []string{a, b} {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		ls, err := parse(bytes.NewReader(data), i, path)
		if err != nil {
			return nil, err
		}
		all = append(all, ls...)
	}
	return merge(all), nil
}

// ReadFiles is Read.
func ReadFiles(a, b, _ string) ([]Line, error) { return Read(a, b) }

func parse(r io.Reader, site int, path string) ([]Line, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	var out []Line
	for raw := range bytes.Lines(data) {
		l := Line{Site: site, File: path, No: len(out) + 1}
		// An agent that is killed can leave half a line, to which the next agent appends its first.
		raw = raw[max(0, bytes.LastIndex(raw, []byte(`{"t":`))):]
		if err := json.Unmarshal(raw, &l.Line); err != nil {
			if !bytes.HasSuffix(raw, []byte("\n")) {
				break
			}
			return nil, fmt.Errorf("%s:%d: not a line of a trace: %w", path, l.No, err)
		}
		if l.At == 0 || (l.Start == nil) == (l.In == nil) {
			return nil, fmt.Errorf("%s:%d: neither a start nor an event", path, l.No)
		}
		out = append(out, l)
	}
	return out, nil
}

// merge orders by time; lines of one file keep their order.
func merge(ls []Line) []Line {
	slices.SortStableFunc(ls, func(x, y Line) int {
		switch {
		case x.Site == y.Site:
			return x.No - y.No
		case x.At < y.At:
			return -1
		case x.At > y.At:
			return 1
		}
		return x.Site - y.Site
	})
	return ls
}
