package check

import (
	"fmt"
	"strings"
	"time"

	"twok/testing/chaos/history"
)

// Verdict of a check.
type Verdict string

// The verdicts. Only the first one is good.
const (
	OK         Verdict = "ok"
	Violated   Verdict = "VIOLATED"
	NotChecked Verdict = "NOT CHECKED"
)

// Result is one check's.
type Result struct {
	Name     string   `json:"name"`
	Verdict  Verdict  `json:"verdict"`
	Checked  int      `json:"checked"`            // facts that were checked
	Count    int      `json:"count,omitempty"`    // findings
	Findings []string `json:"findings,omitempty"` // the first ones
}

// maxFindings is how many findings are kept as text.
const maxFindings = 20

// violation records a violation.
func (r *Result) violation(format string, args ...any) {
	r.Verdict = Violated
	r.note(format, args...)
}

// notChecked records that something could not be checked. An earlier violation takes precedence.
func (r *Result) notChecked(format string, args ...any) {
	if r.Verdict == OK {
		r.Verdict = NotChecked
	}
	r.note("not checked: "+format, args...)
}

func (r *Result) note(format string, args ...any) {
	r.Count++
	if len(r.Findings) < maxFindings {
		r.Findings = append(r.Findings, fmt.Sprintf(format, args...))
	}
}

// Stale counts the serializable reads, and those that missed an acknowledged write.
type Stale struct {
	Reads  int           `json:"reads"`
	Stale  int           `json:"stale"`
	Oldest time.Duration `json:"oldest_ns"` // the longest time since a write that was missed was acknowledged
}

// Report has the results of all checks of one history.
type Report struct {
	Results []Result         `json:"results"`
	Stale   map[string]Stale `json:"stale"` // by site
	Ops     int              `json:"operations"`
	Acked   int              `json:"acknowledged_writes"`
	Unknown int              `json:"unknown"`
}

// OK says whether every check was made and found nothing.
func (r Report) OK() bool {
	for _, x := range r.Results {
		if x.Verdict != OK {
			return false
		}
	}
	return len(r.Results) > 0
}

// String is one line.
func (r Report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d operations, %d writes acknowledged, %d unknown", r.Ops, r.Acked, r.Unknown)
	for _, x := range r.Results {
		if x.Verdict != OK {
			fmt.Fprintf(&b, "; %s %s (%d)", x.Name, x.Verdict, x.Count)
			if len(x.Findings) > 0 {
				b.WriteString(": " + x.Findings[0])
			}
		}
	}
	return b.String()
}

// Options of a check.
type Options struct {
	// Compaction says that etcd compacted in this run. A disconnected watch may then have missed
	// revisions, provided that it received a compaction error.
	Compaction bool
	// NoClaims says that there were no agents, and so there is no record and no trace.
	NoClaims bool
	// Timeout of porcupine for each group. Default one minute.
	Timeout time.Duration
}

// Run makes all checks.
func Run(h history.History, o Options) Report {
	if o.Timeout <= 0 {
		o.Timeout = time.Minute
	}
	h = h.WithoutLoss()
	r := Report{Ops: len(h.Ops), Stale: stale(h)}
	for i := range h.Ops {
		switch op := &h.Ops[i]; {
		case op.Wrote():
			r.Acked++
		case op.Outcome == history.Unknown:
			r.Unknown++
		}
	}
	type check struct {
		name string
		f    func(*Result, history.History, Options)
	}
	checks := []check{
		{"acknowledged", acknowledged}, {"linearizable", linearizable}, {"reads", reads}, {"revisions", revisions},
		{"watch", watch}, {"equal", equal},
	}
	if !o.NoClaims {
		checks = append(checks, check{"record", record}, check{"replaced", replaced})
	}
	for _, c := range checks {
		res := Result{Name: c.name, Verdict: OK}
		why := "the forced claim has not said which writes it gave up"
		if h.Forced == nil || h.Forced.Next != 0 {
			c.f(&res, h, o)
			why = "there was nothing to check"
		}
		if res.Checked == 0 {
			res.notChecked("%s", why)
		}
		r.Results = append(r.Results, res)
	}
	return r
}
