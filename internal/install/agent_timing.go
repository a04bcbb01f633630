package install

import (
	"cmp"
	"fmt"
	"time"

	"twok/internal/pair/agent"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/preflight"
)

const (
	// shippedClaimAfter is that of agent.env.
	shippedClaimAfter = 3 * time.Second
	// formerClaimAfter is the least that the installer gave an agent which does not report its own.
	formerClaimAfter = 5 * time.Second
)

// timing is what the claim-after of a first installation depends on.
type timing struct {
	other    *agentreport.Report // of the other member's agent; nil: it has none
	election time.Duration       // etcd's election timeout
	links    time.Duration       // the least claim-after for the measured links; zero: not measured
}

// ofPair follows the other agent, because the one with the shorter claim-after would win each
// partition, whichever member leads.
func (t timing) ofPair() time.Duration {
	if t.other == nil {
		return shippedClaimAfter
	}
	return cmp.Or(time.Duration(t.other.ClaimAfterMS)*time.Millisecond,
		max(formerClaimAfter, t.election))
}

func (t timing) claimAfter() time.Duration {
	if t.ofPair() < t.links {
		return preflight.AmpleClaimAfter(t.links)
	}
	return t.ofPair()
}

// explanation is empty for the shipped value.
func (t timing) explanation() string {
	switch d := t.claimAfter(); {
	case d > t.ofPair() && t.other != nil:
		return fmt.Sprintf("warning: the measured links need a claim-after of %v, which this member "+
			"gets; run `twok service install agent --claim-after %[1]v` on the other one too", d)
	case d > t.ofPair():
		return fmt.Sprintf("claim-after is %v, which the measured links need", d)
	case t.other != nil && t.other.ClaimAfterMS == 0:
		return fmt.Sprintf("claim-after is %v, to match what the other member's installer chose; if "+
			"its /etc/twok/agent.env has another value, pass that as --claim-after", d)
	case d != shippedClaimAfter:
		return fmt.Sprintf("claim-after is %v, to match the other member", d)
	}
	return ""
}

// adaptClaimAfter completes the installer's choice with what the check has found.
func (in *installation) adaptClaimAfter(found agent.Report) (changed bool) {
	if !in.choosesClaimAfter {
		return false
	}
	before := in.timing.claimAfter()
	in.timing.other = cmp.Or(found.OtherAgent, in.timing.other)
	in.timing.links = time.Duration(found.LeastClaimAfterMS) * time.Millisecond
	in.Settings.Set(in.service.Variable("claim-after"), in.timing.claimAfter().String())
	if line := in.timing.explanation(); line != "" {
		fmt.Fprintln(in.options.Log, line)
	}
	return in.timing.claimAfter() != before
}
