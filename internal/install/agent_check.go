package install

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"twok/internal/daemon/check"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install/systemd"
	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
	"twok/internal/pair/preflight"
	"twok/internal/ui"
)

// runAgentCheck returns the report of twok agent --check, also if a check refuses.
func (in *installation) runAgentCheck(ctx context.Context, trial *systemd.Trial, flags ...string,
) (report agent.Report, _ error) {
	args := slices.Concat([]string{"agent", "--check", "--json"}, flags, []string{"--"}, in.command)
	out, err := in.runCheck(ctx, trial, args...)
	if jerr := json.Unmarshal([]byte(out), &report); jerr != nil {
		return report, cmp.Or(err, fmt.Errorf("parse the result of the check: %w", jerr))
	}
	return report, nil
}

// checkAgent runs twok agent --check, and ignores what the drop-in is about to fix.
func checkAgent(ctx context.Context, in *installation, trial *systemd.Trial) error {
	report, err := in.runAgentCheck(ctx, trial)
	if err != nil {
		return err
	}
	if in.proposeBackup(report) {
		return in.check(ctx)
	}
	changed := in.adaptClaimAfter(report)
	if changed { // the trial has the former value, which several checks have judged
		report, err = in.runAgentCheck(ctx, trial, "--claim-after", in.get("claim-after"))
	}
	if err != nil {
		return err
	}
	for i, r := range report.Checks {
		fixedByDropIn := preflight.Is(r.Name, preflight.SetByDropIn) ||
			preflight.Is(r.Name, preflight.RefusedUntilDropIn) && r.State == check.Refused
		if in.hooksEtcd && fixedByDropIn {
			report.Checks[i].State = check.OK
		}
	}
	w := in.options.Log
	report.Checks = in.stage().relevant(report.Checks)
	all := len(report.Checks)
	report.Checks = in.checksForMove(ctx, report.Checks)
	isBrief := len(report.Checks) < all
	passes := len(check.Names(report.Checks, check.Refused)) == 0
	if passes { // otherwise the backups may fail for the same cause
		report.Checks, err = in.settleBackup(report.Checks)
	}
	if err != nil {
		return err
	}
	if isBrief && passes {
		return in.showBriefly(report.Checks, "the arbiter has passed its probe")
	}
	if err := in.showChecks(report.Taken, report.Checks); err != nil {
		return err
	}
	if refused := check.Names(report.Checks, check.Refused); len(refused) > 0 {
		err := fmt.Errorf("nothing was installed: these checks failed: %s", strings.Join(refused, ", "))
		byArbiter := preflight.Any(report.Checks, preflight.UsesArbiter, check.Refused)
		if missing := in.missingArbiterFiles(); missing != "" && byArbiter {
			err = fmt.Errorf("%w. If the arbiter has its own CA and a token, provide them: "+
				"this installation has no %s", err, missing)
		}
		hint := "docs/reasons.md#check-" + refused[0] + " explains the first one"
		if in.options.Stage == InPair {
			hint += "; --skip-check installs anyway"
		}
		return ui.Hint(err, hint)
	}
	if preflight.Any(report.Checks, preflight.OfRestarter, check.OK) {
		return nil
	}
	fmt.Fprintln(w, "\ntwok cannot tell whether anything restarts etcd when it exits. The agent "+
		"stops etcd to take over\nand to rejoin. If etcd then stays down, "+
		"all writes fail until you start it, even after the fault is over.")
	if in.options.Confirm == nil || in.service.IsInstalled() {
		return nil
	}
	return ui.Hint(in.options.Confirm(ctx, "confirm that etcd is restarted after every exit"),
		"let a service manager restart etcd, or let the agent supervise it: docs/install.md")
}

func (in *installation) showChecks(taken []etcdsettings.Setting, rs []check.Result) error {
	if in.options.Stage != InPair && len(check.Names(rs, check.Refused)) == 0 {
		return in.showBriefly(rs, "the agent's checks have passed")
	}
	w := in.options.Log
	return errors.Join(etcdsettings.Show(w, taken), preflight.Show(w, rs))
}

// showBriefly is for a pair that grows or moves, where it is too early to say whether the member
// can be armed.
func (in *installation) showBriefly(rs []check.Result, summary string) error {
	warnings := preflight.WarningsText(in.lasting(rs))
	_, err := fmt.Fprintln(in.options.Log, warnings+summary)
	return err
}

// AgentHealth asks the agent of this machine for its /health, at the address where it listens.
func AgentHealth(ctx context.Context, listen string) (st agent.Status, healthy bool, err error) {
	code, body, err := getLocal(ctx, listen, "/health")
	if err == nil {
		err = json.Unmarshal(body, &st)
	}
	return st, code == http.StatusOK, err
}

func agentReady(ctx context.Context, in *installation) (string, bool) {
	listen := in.get("health-listen")
	st, _, err := AgentHealth(ctx, listen)
	if err != nil {
		return "a response from " + listen, false
	}
	if st.Why() != failover.VoteUnsure || in.unsureSince.IsZero() {
		in.unsureSince = time.Now()
	}
	if state, done := evaluateMoved(st); done && in.move != noMove {
		return state, true
	}
	return evaluateAgent(st, st.Works(), time.Since(in.unsureSince))
}

// otherAgentsNote is how long an agent of this release at the other member needs for its Raft note.
const otherAgentsNote = 10 * time.Second

// evaluateAgent says whether an agent has come as far as it can by itself.
func evaluateAgent(st agent.Status, healthy bool, unsureFor time.Duration) (string, bool) {
	why := st.Why()
	// The leader's agent ends each of these with a new token.
	unpaired := why == failover.RecordMissing || why == failover.TokenMissing ||
		why == failover.ThirdVoterSince || why == failover.LogCompacted
	switch {
	case healthy && st.Armed:
		return "armed. The pair is protected when the agents of both members are armed.", true
	case healthy:
		return "this member leads alone (" + st.Reason + ")", true
	case why == failover.OneMember && len(st.Warnings) == 0:
		return "one member, not protected", true
	case why == failover.ModeObserve || why == failover.ModeOff:
		return "not armed, because its mode is " + st.Mode, true
	case unpaired && st.Phase() == failover.Following:
		return "not armed yet. Install the agent on the other member (the leader) if it has none. " +
			"That agent arms both.", true
	case why == failover.VoteUnsure && unsureFor >= otherAgentsNote && len(st.Warnings) == 0:
		return "not armed yet. Both are armed when the other member has an agent of this release " +
			"that uses the same arbiter.", true
	case len(st.Warnings) > 0:
		return "these checks to pass: " + strings.Join(st.Warnings, ", "), false
	case why == failover.StoreNotTried:
		return "the probe of the arbiter's store", false
	case why == failover.None && st.Phase().Rejoins():
		return "the learner to catch up", false
	case why == failover.None && st.WaitingFor == st.Reason:
		return "the agent to be armed", false
	case st.WaitingFor == st.Reason || st.Stuck.Is():
		return fmt.Sprintf("%s to clear: %s", st.Reason, st.Remedy), false
	}
	return st.WaitingFor, false
}
