package check

import (
	"fmt"
	"slices"
)

// State is the outcome of a check.
type State uint8

// The states. Refused means that something has to be put right; Result.Bars says whether the agent
// leaves etcd alone until then. NotChecked means that the check could not see what it looks at,
// perhaps until a refused check (Result.After) passes. That is neither a pass nor a refusal.
const (
	Refused State = iota // the zero value promises nothing
	Warning
	OK
	NotChecked
)

var stateNames = [...]string{
	Refused: "refused", Warning: "warning", OK: "ok", NotChecked: "not-checked",
}

func (s State) String() string {
	if int(s) >= len(stateNames) {
		return "unknown"
	}
	return stateNames[s]
}

// MarshalText makes states readable in JSON.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText reads what MarshalText writes.
func (s *State) UnmarshalText(b []byte) error {
	i := slices.Index(stateNames[:], string(b))
	if i < 0 {
		return fmt.Errorf("no state %q", b)
	}
	*s = State(i)
	return nil
}

// Result is what one check found.
type Result struct {
	Name   string `json:"name"`
	State  State  `json:"state"`
	Detail string `json:"detail"`          // what was seen, one line
	Remedy string `json:"remedy"`          // what to do; empty if it is ok
	After  string `json:"after,omitempty"` // with NotChecked: the check that has to pass first
	// Bars says that the member is not armed, and that etcd is not stopped for a claim or a return.
	Bars bool `json:"-"`
}

// Names are the names of the results in that state.
func Names(rs []Result, s State) []string {
	var names []string
	for _, r := range rs {
		if r.State == s {
			names = append(names, r.Name)
		}
	}
	return names
}
