package preflight

import (
	"fmt"
	"slices"
	"strings"

	"twok/internal/daemon/check"
	"twok/internal/pair/failover"
	"twok/internal/redact"
)

// Check is one condition that a member must meet before it is armed.
type Check struct {
	Name    string // released: it is in the JSON, and an anchor in docs/reasons.md
	Meaning string // what it checks, for the manual
	Remedy  string // what to do in general; a result's own is about what was seen
	// Bars says that a refusal can bar the member, for a cause that the core does not see.
	Bars bool
	Is   Trait
	// HoldsUp are the reasons that do not end by waiting while this check refuses.
	HoldsUp []failover.Reason

	// needs says whether what the check evaluates is there. Without it, the refused check with the
	// lowest cause is reported in this one's place. A cause of zero explains no other check.
	needs func(*Facts) bool
	cause int
	// heading is set if people need the result also when it is fine.
	heading string
	// evaluate is a pure function. It makes its result with ok, warn, refuse, refuseWithoutBarring or
	// unchecked.
	evaluate func(*Facts) check.Result
}

// Checks are all checks, in the order of results.
func Checks() []Check { return slices.Clone(checks) }

// Run evaluates every check on the facts.
func Run(f *Facts) []check.Result {
	rs := make([]check.Result, len(checks))
	for i, c := range checks {
		r := c.evaluate(f)
		r.Name = c.Name
		r.Bars = r.Bars && c.Bars
		r.Detail = oneLine(r.Detail)
		r.Remedy = oneLine(r.Remedy)
		if r.State != check.OK && r.Remedy == "" {
			r.Remedy = c.Remedy
		}
		rs[i] = r
	}
	for i, c := range checks {
		if first := c.blockedBy(f, rs); first != "" && rs[i].State != check.OK {
			rs[i].State = check.NotChecked
			rs[i].After = first
			rs[i].Bars = false
		}
	}
	return rs
}

// Barring returns the results that bar the member. A check that could not run keeps its result of
// before, because many see nothing once the leader is lost, which is when their result counts.
//
// A member that is rejoining has no running etcd, so these checks could never pass again. Only a
// WAL elsewhere keeps barring it, because a rejoin would not replace that WAL.
func Barring(rs, before []check.Result, rejoining bool) []check.Result {
	var out []check.Result
	for _, r := range rs {
		last := slices.IndexFunc(before, func(b check.Result) bool { return b.Name == r.Name })
		switch {
		case r.Bars:
			out = append(out, r)
		case r.State == check.NotChecked && last >= 0 && (!rejoining || Is(r.Name, outlastsRejoin)):
			out = append(out, before[last])
		}
	}
	return out
}

// RejoinObstacle returns the first result that would keep a removed member from rejoining, or nil.
func RejoinObstacle(rs []check.Result) error {
	for _, r := range rs {
		if r.Bars || r.State == check.Refused && Is(r.Name, stopsRejoin) {
			return fmt.Errorf("%s: %s: %s", r.Name, r.Detail, r.Remedy)
		}
	}
	return nil
}

// PreventsArming says whether a check bars the member, or the core would not arm it.
func PreventsArming(rs []check.Result) bool {
	return slices.ContainsFunc(rs, func(r check.Result) bool {
		return r.Bars || Is(r.Name, OfArming) && r.State != check.OK ||
			Is(r.Name, unarms) && r.State == check.Refused
	})
}

func ok(format string, args ...any) check.Result {
	return check.Result{State: check.OK, Detail: fmt.Sprintf(format, args...)}
}

// refuse and warn make a result. Run replaces an empty remedy by the check's general remedy.
func refuse(remedy, format string, args ...any) check.Result {
	return check.Result{State: check.Refused, Detail: fmt.Sprintf(format, args...), Remedy: remedy,
		Bars: true}
}

// refuseWithoutBarring is a refusal that does not bar, because a takeover would work all the same.
func refuseWithoutBarring(remedy, format string, args ...any) check.Result {
	return check.Result{State: check.Refused, Detail: fmt.Sprintf(format, args...), Remedy: remedy}
}

func unchecked(remedy, format string, args ...any) check.Result {
	return check.Result{State: check.NotChecked, Detail: fmt.Sprintf(format, args...), Remedy: remedy}
}

func warn(remedy, format string, args ...any) check.Result {
	return check.Result{State: check.Warning, Detail: fmt.Sprintf(format, args...), Remedy: remedy}
}

func oneLine(s string) string { return redact.URLs(strings.Join(strings.Fields(s), " ")) }
