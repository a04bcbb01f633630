package protection

import (
	"fmt"

	"twok/internal/daemon/check"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
)

// Member is one of the two voters.
type Member struct {
	Name   string
	Report *agentreport.Report // nil: its agent has none
}

// Cause is the kind of a Problem.
type Cause uint8

// The causes, in the order in which they hide each other.
const (
	None Cause = iota
	LostWrites
	NotArmed
	NoReport
	FailedCheck // both agents are armed, but a takeover or the rejoin after it may fail
)

// Problem is why a pair is not protected. The zero value means that it is.
type Problem struct {
	Cause  Cause
	What   string // completes "not protected, because"
	Remedy string // empty for NoReport, where it depends on the caller
}

// Gap returns the most serious problem of a pair, and of two equal ones that of a.
func Gap(a, b Member) Problem {
	ofA, ofB := gapOf(a), gapOf(b)
	// An agent that has not read the newest claim is armed for a generation that is over.
	if a.Report != nil && b.Report != nil && ofA.Cause == None && ofB.Cause == None {
		if a.Report.Generation < b.Report.Generation {
			return gapOf(Member{Name: a.Name})
		}
		if b.Report.Generation < a.Report.Generation {
			return gapOf(Member{Name: b.Name})
		}
	}
	if ofA.Cause == None || ofB.Cause != None && ofB.Cause < ofA.Cause {
		return ofB
	}
	return ofA
}

func gapOf(m Member) Problem {
	r := m.Report
	switch {
	case r == nil:
		return Problem{NoReport, "the agent of " + m.Name + " does not report that it is armed", ""}
	case r.LostWrites.Is():
		return Problem{LostWrites, "writes of " + m.Name + " may be lost", r.LostWrites.Remedy}
	case !r.Armed:
		why := r.Reason
		if r.Why() == failover.None { // it is in a step of a claim or a rejoin
			why = r.Role
		}
		return Problem{NotArmed, fmt.Sprintf("%s is not armed (%s)", m.Name, why), r.Remedy}
	}
	for _, c := range r.Checks {
		if c.State == check.Refused.String() || preflight.Is(c.Name, preflight.WarningUnprotects) {
			return Problem{FailedCheck,
				fmt.Sprintf("the check %s of %s reports that %s", c.Name, m.Name, c.Detail), c.Remedy}
		}
	}
	return Problem{}
}
