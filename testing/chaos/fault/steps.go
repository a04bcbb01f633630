package fault

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// The failpoints, as internal/failpoint and the declaring packages name them.
const (
	claimSteps = `agent/preflight/before agent/preflight/after agent/stop/before agent/stop/after agent/read-record/before agent/read-record/after
		agent/read-data/before agent/read-data/after
		agent/swap-claim/before agent/swap-claim/after agent/append/before agent/append/after agent/release/before agent/release/after
		agent/campaign/alone agent/campaign/ready agent/sample/before agent/sample/after
		wal/append/begin wal/append/hardstate wal/append/entries wal/append/synced wal/repair/copied wal/repair/cut`
	liveSteps = `agent/send-step-down/before agent/send-step-down/after
		agent/read-data/before agent/read-data/after agent/swap-claim/before agent/swap-claim/after
		agent/send-vote/before agent/send-vote/after agent/send-removal/before agent/send-removal/after
		agent/send-commit/before agent/send-commit/after agent/campaign/alone agent/campaign/ready`
	rejoinSteps = `agent/read-record/before agent/read-record/after agent/look-at-list/before agent/look-at-list/after
		agent/remove-learner/before agent/remove-learner/after agent/add-learner/before agent/add-learner/after agent/stop/before agent/stop/after
		agent/read-data/before agent/read-data/after agent/rewrite/before agent/rewrite/after agent/release/before agent/release/after
		agent/compare/before agent/compare/after agent/promote/before agent/promote/after
		wal/rewrite/begin wal/rewrite/segment wal/rewrite/staged wal/rewrite/exchanged wal/rewrite/aside
		wal/create/created rejoin/reset/prepared rejoin/reset/exchanged rejoin/reset/aside`
	tokenSteps = `agent/read-record/before agent/read-record/after agent/write-token/before agent/write-token/after agent/tidy/before agent/tidy/after
		agent/swap-whole/before agent/swap-whole/after`
)

// testedElsewhere are the failpoints that have no scenario, with the reason.
var testedElsewhere = map[string]string{
	"agent/undo/":        "only an etcd that does not start leads there: TestGivenBack of testing/e2e",
	"agent/update-urls/": "one request to etcd, and no state of the agent's: TestRoutine of testing/e2e/machines",
	"agent/swap/":        "a note, which the next agent writes again if the record lacks it",
	"agent/swap-create/": "only a new pair gets there: TestKilledAtBirth of testing/e2e",
	"agent/repair-raft/": "one file is replaced atomically: TestKilledInRepair of testing/e2e",
	"agent/restart/":     "a stop, a repair of one file and a start: TestKilledInRepair of testing/e2e",
	"agent/halt/":        "a signal to an etcd that has handed over, and no state of the agent's",
	"agent/evict/":       "a signal to a stray etcd, which the next agent looks for again",
	"leader/":            "twok leader is not for a pair: TestLeaderInterruptedMove of testing/e2e/sites",
	"restore/":           "twok restore, which a person runs: TestRestoreIsKilled",
	"wal/undo/":          "TestUndo of walsurgery",
	"wal/segment/":       "a forced claim where directories cannot be exchanged: TestForcedInPlaceKilled of testing/e2e",
	"bump/":              "the database of a forced claim: TestForcedKilled of testing/e2e",
	"wal/staged/":        "the append of a forced claim, which a person orders: TestForcedKilled and TestForcedRemovedKilled of testing/e2e",
}

// steps are scenarios that pause an agent at a failpoint and disrupt it there. The seed chooses the
// disruption.
func steps() (all []Fault) {
	for _, part := range []struct {
		name, list string
		run        func(ctx context.Context, s *Stage, point string) error
	}{{"claim", claimSteps, claimStep}, {"live", liveSteps, liveStep}, {"return", rejoinSteps, rejoinStep}, {"token", tokenSteps, tokenStep}, {"drain", drainSteps, drainStep},
		{"hand-over", drainSteps, handOverStep}} {
		for point := range strings.FieldsSeq(part.list) {
			name, _, _ := strings.Cut(strings.TrimPrefix(point, "agent/"), "@")
			f := Fault{
				Name: "step-" + part.name + "-" + strings.ReplaceAll(name, "/", "-"), Roles: bothRoles, Claims: 1, Needs: Needs{Failpoints: true}, Rows: []string{"F19"},
				About: "of " + part.name + ", at " + point + ": the agent, its etcd or the site is killed, ended or frozen",
				Run:   func(ctx context.Context, s *Stage) error { return part.run(ctx, s, point) },
			}
			switch {
			case part.name == "claim":
				f.Needs.Takeover = Restart
			case part.name == "live": // the link may heal before the claim is made
				f.Needs.Takeover = Live
				f.Claims = 0
				if strings.Contains(point, "step-down") {
					f.Prepare = slowTimers
				}
			case part.name == "drain" || part.name == "hand-over":
				f.Rows = append(f.Rows, "F16")
				if part.name == "hand-over" {
					f.Prepare = handsOver
					f.Needs.Modes = []string{"supervise"}
				}
				if onlyForLeader(point) {
					f.Roles = []string{Leader}
				}
			case part.name == "return" && strings.Contains(point, "learner"):
				f.Rows = append(f.Rows, "F6", "F7")
			case part.name == "return" && needsEmptyLog(point):
				f.Rows = append(f.Rows, "F20")
			}
			all = append(all, f)
		}
	}
	return all
}

// slowTimers has claim-after end before etcd notices that its leader is gone.
func slowTimers(o *cluster.Options) {
	o.EtcdFlags = append(o.EtcdFlags, "--election-timeout", "5000")
}

// onlyForLeader says whether this failpoint is only reached if the target leads.
func onlyForLeader(point string) bool { return strings.Contains(point, "take-lead") }

// needsEmptyLog says whether a rejoin only reaches this failpoint if its log cannot be kept.
func needsEmptyLog(point string) bool {
	return strings.HasPrefix(point, "rejoin/reset/") || strings.HasPrefix(point, "wal/create/")
}

// pauseAt is the specification that holds an agent at the point until gate exists.
func pauseAt(point, gate string) string {
	name, nth, ok := strings.Cut(point, "@")
	spec := name + "=pause:" + gate
	if ok {
		spec += "@" + nth
	}
	return spec
}

// disruptions describes what can happen to an agent that is paused at a failpoint. The constants
// below index it.
var disruptions = [...]string{
	"SIGKILL of the agent", "SIGKILL of everything", "SIGKILL of the etcd, then of the agent", "SIGTERM to the agent", "the agent is frozen for a while",
	"SIGTERM to the etcd", "the etcd is frozen for a while", "agent and etcd are frozen for a while", "SIGKILL of the etcd",
}

const (
	killAgent = iota
	killSite
	killEtcdAndAgent
	termAgent
	freezeAgent
	termEtcd
	freezeEtcd
	freezeSite
	killEtcd
)

// withoutEtcd maps a disruption to its substitute at a failpoint where no etcd runs.
var withoutEtcd = map[int]int{termEtcd: termAgent, freezeEtcd: freezeAgent, freezeSite: freezeAgent, killEtcd: killAgent}

// disrupt applies a random disruption to a site whose agent is paused at a failpoint. Afterwards
// every process of the site may run.
func (s *Stage) disrupt(ctx context.Context, site, gate string) error {
	x := s.Site(site)
	x.AgentEnv() // for the next start
	if s.atStep != nil {
		return s.atStep(ctx, site)
	}
	disruption := s.Rand.IntN(len(disruptions))
	if disruption >= termEtcd {
		switch pid, err := x.EtcdPID(); {
		case err != nil:
			return err
		case pid == 0:
			s.Note("at the step, at %s, no etcd runs: not %s", site, disruptions[disruption])
			disruption = withoutEtcd[disruption]
		}
	}
	s.Note("at the step, at %s: %s", site, disruptions[disruption])
	open := func(context.Context) error { return os.WriteFile(gate, nil, 0o600) }
	// An etcd that Raft or its agent ends may be gone in this moment.
	etcd := func(sig syscall.Signal) func(context.Context) error {
		return func(context.Context) error {
			err := s.signalEtcd(site, sig)
			if errors.Is(err, syscall.ESRCH) {
				s.Note("it has just ended")
				err = nil
			}
			return err
		}
	}
	agent := func(sig syscall.Signal) func(context.Context) error {
		return func(context.Context) error { return s.signalAgent(site, sig) }
	}
	shortDelay := func(ctx context.Context) error { return s.Wait(ctx, s.Between(0, 500*time.Millisecond)) }
	longDelay := func(ctx context.Context) error {
		return s.Wait(ctx, s.Between(200*time.Millisecond, 2*time.Second))
	}
	die := func(context.Context) error { x.KillAgent(); return nil }
	err := map[int]func() error{
		killAgent:        func() error { return do(ctx, die) },
		killSite:         func() error { return x.Kill() },
		killEtcdAndAgent: func() error { return do(ctx, asStep(x.KillEtcd), shortDelay, die) },
		termAgent: func() error {
			return do(ctx, agent(syscall.SIGTERM), open, func(context.Context) error { x.StopAgent(); return nil })
		},
		freezeAgent: func() error { return do(ctx, agent(syscall.SIGSTOP), open, longDelay, agent(syscall.SIGCONT)) },
		termEtcd:    func() error { return do(ctx, etcd(syscall.SIGTERM), shortDelay, open) },
		freezeEtcd:  func() error { return do(ctx, etcd(syscall.SIGSTOP), open, longDelay, etcd(syscall.SIGCONT)) },
		freezeSite: func() error {
			return do(ctx, agent(syscall.SIGSTOP), etcd(syscall.SIGSTOP), open, longDelay, etcd(syscall.SIGCONT), agent(syscall.SIGCONT))
		},
		killEtcd: func() error { return do(ctx, etcd(syscall.SIGKILL), shortDelay, open) },
	}[disruption]()
	if err != nil {
		return err
	}
	return s.Up(site)
}

// waitForAgentExit waits until a site's agent has died at its failpoint.
func (s *Stage) waitForAgentExit(ctx context.Context, site string) error {
	return lab.Retry(ctx, "the agent dies at its step", func(context.Context) error {
		if s.Site(site).AgentAlive() {
			return errors.New("it lives")
		}
		return nil
	})
}

// claimStep: the target claims, since the other site is lost, or cut off and its agent dead.
func claimStep(ctx context.Context, s *Stage, point string) error {
	gate := s.Gate()
	spec, frozen, late := pauseAt(point, gate), "", false
	var tail torn
	switch {
	case strings.HasPrefix(point, "wal/repair/"): // a frozen etcd writes and repairs nothing before its agent kills it
		frozen = s.Gate()
		spec = pauseAt("agent/stop/before", frozen) + ";" + spec
	case strings.HasPrefix(point, "agent/read-record/"): // read when the loss was seen, or under the locks; any earlier poll would hit it too
		late = true
		spec += fmt.Sprintf("@%d", 1+s.Rand.IntN(2))
	}
	if !late {
		if err := s.Failpoint(s.Target, spec); err != nil {
			return err
		}
	}
	if _, err := s.WaitForWhole(ctx); err != nil {
		return err
	}
	cut := s.Rand.IntN(2) == 0
	if cut {
		s.Note("SIGKILL of the agent of %s", s.Other())
		s.Site(s.Other()).KillAgent()
		if err := s.CutLink(); err != nil {
			return err
		}
	} else if err := s.Kill(s.Other()); err != nil {
		return err
	}
	if late {
		if err := s.Failpoint(s.Target, spec); err != nil {
			return err
		}
	}
	if frozen != "" {
		if err := do(ctx, func(ctx context.Context) error { return s.WaitForFailpoint(ctx, frozen) }, func(context.Context) error {
			return s.signalEtcd(s.Target, syscall.SIGSTOP)
		}, func(context.Context) (err error) {
			s.Note("the last write in the WAL of %s is torn", s.Target)
			tail, err = tear(filepath.Join(s.Site(s.Target).DataDir, "member", "wal"))
			return err
		}, asStep(func() error { return os.WriteFile(frozen, nil, 0o600) })); err != nil {
			return err
		}
	}
	if err := s.WaitForFailpoint(ctx, gate); err != nil {
		return err
	}
	if tail.path != "" {
		if err := tail.repaired(point == "wal/repair/cut"); err != nil {
			return err
		}
	}
	if cut { // from now on either may be the first
		if err := s.Up(s.Other()); err != nil {
			return err
		}
	}
	if err := do(ctx, func(ctx context.Context) error { return s.disrupt(ctx, s.Target, gate) }, s.WaitForResume, asStep(s.HealLink)); err != nil {
		return err
	}
	return s.Up(s.Other())
}

// liveStep pauses a live claim of the target between two of its steps. Before the disruption the link
// may heal, so that the pair elects a leader and writes while the agent still has its messages to send.
func liveStep(ctx context.Context, s *Stage, point string) error {
	gate := s.Gate()
	if err := s.Failpoint(s.Target, pauseAt(point, gate)); err != nil {
		return err
	}
	if _, err := s.WaitForWhole(ctx); err != nil {
		return err
	}
	s.Note("SIGKILL of the agent of %s", s.Other())
	s.Site(s.Other()).KillAgent()
	if err := s.CutLink(); err != nil {
		return err
	}
	if err := s.WaitForFailpoint(ctx, gate); err != nil {
		return err
	}
	if err := s.Up(s.Other()); err != nil { // from now on either may be the first
		return err
	}
	heals := s.Rand.IntN(2) == 0
	if heals {
		if err := s.HealLink(); err != nil {
			return err
		}
		if err := s.Wait(ctx, s.Between(0, 2*s.ClaimAfter())); err != nil {
			return err
		}
	}
	var err error
	if heals && s.Rand.IntN(2) == 0 && s.atStep == nil {
		s.Note("the agent goes on")
		err = os.WriteFile(gate, nil, 0o600)
	} else {
		err = s.disrupt(ctx, s.Target, gate)
	}
	if err != nil {
		return err
	}
	return do(ctx, s.WaitForResume, asStep(s.HealLink))
}

// rejoinStep loses the target and lets it rejoin. If the failpoint needs that, the target first
// gets a leftover learner from an earlier attempt, or a damaged log.
func rejoinStep(ctx context.Context, s *Stage, point string) error {
	gate := s.Gate()
	if err := do(ctx, func(context.Context) error { return s.Kill(s.Target) }, s.WaitForResume); err != nil {
		return err
	}
	x := s.Site(s.Target)
	switch {
	case strings.HasPrefix(point, "agent/remove-learner/"):
		x.AgentEnv("TWOK_FAILPOINTS=agent/add-learner/after=kill")
		if err := do(ctx, func(context.Context) error { return s.Up(s.Target) }, func(ctx context.Context) error { return s.waitForAgentExit(ctx, s.Target) }); err != nil {
			return err
		}
		s.Note("the agent of %s has left a learner", s.Target)
	case needsEmptyLog(point):
		before, err := corruptWAL(filepath.Join(x.DataDir, "member", "wal"))
		if err != nil {
			return err
		}
		if d := s.Disk(s.Target); d != nil { // the damage has to outlast a power loss
			if err := d.Sync(); err != nil {
				return err
			}
		}
		s.Note("the WAL of %s is damaged", s.Target)
		s.AtEnd(func(context.Context) error { return checkSetAside(x.DataDir, before) })
	}
	x.AgentEnv("TWOK_FAILPOINTS=" + pauseAt(point, gate))
	return do(ctx, func(context.Context) error { return s.Up(s.Target) }, func(ctx context.Context) error { return s.WaitForFailpoint(ctx, gate) },
		func(ctx context.Context) error { return s.disrupt(ctx, s.Target, gate) }, s.WaitForResume)
}

// checkSetAside returns an error unless a directory beside the member's has these segments. That is
// one that was set aside, or one that Reset was about to set aside when it was killed, which gets
// its final name when the pair is whole.
func checkSetAside(dataDir string, segments map[string][]byte) error {
	dirs, err := filepath.Glob(filepath.Join(dataDir, "member.*", "wal"))
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		same := len(segments) > 0
		for name, want := range segments {
			got, err := os.ReadFile(filepath.Join(dir, name))
			same = same && err == nil && bytes.Equal(got, want)
		}
		if same {
			return nil
		}
	}
	return fmt.Errorf("the damaged log is in none of the directories that were set aside: %q", dirs)
}

// tokenStep makes the target the survivor, and pauses its agent while it makes the pair whole
// again.
func tokenStep(ctx context.Context, s *Stage, point string) error {
	gate := s.Gate()
	if err := do(ctx, func(context.Context) error { return s.Kill(s.Other()) }, s.WaitForResume, s.WaitForConfirmation); err != nil {
		return err
	}
	if err := s.Failpoint(s.Target, pauseAt(point, gate)); err != nil {
		return err
	}
	if err := do(ctx, func(context.Context) error { return s.Up(s.Other()) }, func(ctx context.Context) error { return s.WaitForFailpoint(ctx, gate) },
		func(ctx context.Context) error { return s.disrupt(ctx, s.Target, gate) }); err != nil {
		return fmt.Errorf("%s: %w", point, err)
	}
	return s.WaitForResume(ctx)
}
