package preflight

import (
	"fmt"
	"slices"
	"strings"

	"twok/internal/redact"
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

// Check is one condition that a member must meet before it is armed.
type Check struct {
	Name    string
	Meaning string // what it looks at, for the documents
	Remedy  string // what to do in general; a result's own is about what was seen
	// Bars says that a refusal can bar the member, for a cause that the core does not see.
	Bars bool

	judge func(*Facts) Result
}

// Checks are all checks, in the order of results.
func Checks() []Check { return slices.Clone(checks) }

// Run judges facts by every check.
func Run(f *Facts) []Result {
	rs := make([]Result, len(checks))
	for i, c := range checks {
		r := c.judge(f)
		r.Name, r.Bars = c.Name, r.Bars && c.Bars
		r.Detail, r.Remedy = oneLine(r.Detail), oneLine(r.Remedy)
		if r.State != OK && r.Remedy == "" {
			r.Remedy = c.Remedy
		}
		rs[i] = r
	}
	refused := func(name string) bool { return slices.Contains(Names(rs, Refused), name) }
	for i, r := range rs {
		if r.State == OK {
			continue
		}
		if first := blockedBy(f, r.Name, refused); first != "" {
			rs[i].State, rs[i].After, rs[i].Bars = NotChecked, first, false
		}
	}
	return rs
}

// Barring returns the results that bar the member. A check that could not run keeps its verdict of
// before, because many see nothing once the leader is lost, which is when their verdict counts.
//
// A member that is returning has no running etcd, so these checks could never pass again. Only a
// WAL elsewhere keeps barring it, because a return would not replace that WAL.
func Barring(rs, before []Result, returning bool) []Result {
	var out []Result
	for _, r := range rs {
		last := slices.IndexFunc(before, func(b Result) bool { return b.Name == r.Name })
		switch {
		case r.Bars:
			out = append(out, r)
		case r.State == NotChecked && last >= 0 && (!returning || r.Name == "wal-dir"):
			out = append(out, before[last])
		}
	}
	return out
}

// Unarms says whether a check bars the member, or the core would not arm it.
func Unarms(rs []Result) bool {
	return slices.ContainsFunc(rs, func(r Result) bool {
		return r.Bars || r.Name == "token" && r.State != OK ||
			r.Name == "voters" && r.State == Refused
	})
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

func ok(format string, args ...any) Result {
	return Result{State: OK, Detail: fmt.Sprintf(format, args...)}
}

// refuse and warn make a result. Run replaces an empty remedy by the check's general remedy.
func refuse(remedy, format string, args ...any) Result {
	return Result{State: Refused, Detail: fmt.Sprintf(format, args...), Remedy: remedy, Bars: true}
}

// advise is a refusal that does not bar, because a takeover would work all the same.
func advise(remedy, format string, args ...any) Result {
	return Result{State: Refused, Detail: fmt.Sprintf(format, args...), Remedy: remedy}
}

func unchecked(remedy, format string, args ...any) Result {
	return Result{State: NotChecked, Detail: fmt.Sprintf(format, args...), Remedy: remedy}
}

func warn(remedy, format string, args ...any) Result {
	return Result{State: Warning, Detail: fmt.Sprintf(format, args...), Remedy: remedy}
}

func oneLine(s string) string { return redact.URLs(strings.Join(strings.Fields(s), " ")) }
