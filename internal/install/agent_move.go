package install

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/systemd"
	"twok/internal/pair/agent"
	"twok/internal/pair/bind"
	"twok/internal/pair/failover"
	"twok/internal/pair/force"
	"twok/internal/pair/preflight"
	"twok/internal/pair/statefile"
	"twok/internal/pair/stores"
	"twok/internal/status"
	"twok/internal/ui"
)

// This file has what --join does at a member that has had an arbiter: it moves the pair (P3).

// move says how a join token relates to the installed agent's arbiter.
type move uint8

const (
	noMove        move = iota // a first installation, or another record of the same server
	toSameArbiter             // which may have lost the record
	toNewArbiter
)

// checksForMove leaves out what is wrong with the pair, because a move is what ends that. A pair
// that has its record and only gets a new token keeps all results.
func (in *installation) checksForMove(ctx context.Context, all []check.Result) []check.Result {
	if in.move == noMove {
		return all
	}
	st, _, err := AgentHealth(ctx, in.get("health-listen"))
	hasRecord := !preflight.Any(all, preflight.OfRecord, check.Refused)
	if in.move == toSameArbiter && hasRecord && err == nil && st.Whole {
		return all
	}
	return slices.DeleteFunc(all, func(r check.Result) bool {
		return r.State != check.OK && preflight.Is(r.Name, preflight.OfPair)
	})
}

// keepUnit takes from the installed unit what a move cannot know: the command of a supervised etcd,
// or all of it beside an etcd that is down. In that case it returns true.
func (in *installation) keepUnit(ctx context.Context) (bool, error) {
	if in.move == noMove || len(in.options.EtcdCommand) > 0 {
		return false, nil
	}
	supervising, err := installedUnit(superviseUnit)
	if err != nil {
		return false, err
	}
	if supervising != nil {
		in.options.EtcdCommand = supervising.Supervised()
		return false, nil
	}
	_, err = in.findEtcd(ctx)
	if !errors.Is(err, etcdprocess.ErrNotRunning) || in.isGiven("data-dir") || in.isGiven("trace") {
		return false, nil
	}
	unit, err := installedUnit(agentUnit)
	if err != nil || unit == nil {
		return false, err
	}
	in.Unit = unit
	in.dataDir = in.get("data-dir")
	in.User, err = unit.Account()
	return true, err
}

// movePair gives the pair a record at the arbiter of the join token, if it has none there and this
// member has a leader. That comes before the agent's restart, which would otherwise hand over by
// the old record.
func (in *installation) movePair(ctx context.Context) (err error) {
	if in.move == noMove {
		return nil
	}
	if state, err := statefile.Copy(in.dataDir); err == nil && len(state.GenerationsSeen()) == 0 {
		return nil // a new pair, whose agents create the record, or a member without data
	}
	trial, err := in.Try()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, trial.Close()) }()
	rec, err := in.readRecord(ctx, trial)
	if failover.IsRetired(rec) {
		rec, err = arbiter.Record{}, in.mayReuseRetired()
	}
	if err != nil || in.move == toSameArbiter && failover.WasUsed(rec) {
		return err
	}
	facts := in.moveFacts(ctx, rec)
	question, err := facts.decide()
	if err != nil {
		return err
	}
	if err := in.mustConfirm(ctx, question); err != nil || facts.superseded {
		return err
	}
	if !facts.hasRecord {
		in.next = append(in.next, "Run the same command on the other member.")
		in.next = append(in.next, facts.reminders()...)
	}
	return in.rebind(ctx, trial, facts.leavesWorkingArbiter())
}

// moveFacts are what speaks against a move.
type moveFacts struct {
	hasRecord  bool // the new key
	foreign    bool // that record is another cluster's
	superseded bool // the other member has gone on by it, without this one
	alone      bool // this member takes writes alone
	overridden bool // one that does so is not the only one, or not the old record's survivor
	oldWorks   bool // the installed arbiter shows a record
	paused     bool // by that record
	drained    bool
}

// reminders names what the old record holds, and the new one will not.
func (f moveFacts) reminders() (all []string) {
	if f.paused {
		all = append(all, "The pause does not carry over. If you still need it, run twok pause again.")
	}
	if f.drained {
		all = append(all, "The member drain does not carry over: that member rejoins when it is moved.")
	}
	return all
}

func (f moveFacts) leavesWorkingArbiter() bool { return f.oldWorks && !f.hasRecord }

// decide returns what a person has to confirm, if anything.
func (f moveFacts) decide() (question string, err error) {
	switch {
	case f.foreign:
		return "", ui.Hint(errors.New("nothing was installed: the key holds another cluster's record"),
			"set --arbiter to a URL that ends in a name unique to this pair")
	case f.superseded && f.alone:
		return "stop this member and set its writes aside, as the new record names the other one", nil
	case f.overridden && !f.superseded:
		return "", ui.Hint(errors.New("nothing was installed: an overridden member is accepting writes"),
			"stop its etcd, and run this on the other member first: docs/tasks/split-brain.md")
	case f.leavesWorkingArbiter():
		return "move the pair away from a working arbiter", nil
	}
	return "", nil
}

// moveFacts leaves out what cannot be read, because a move is for a pair that has lost some part.
// twok arbiter init then still takes no record that is in use.
func (in *installation) moveFacts(ctx context.Context, rec arbiter.Record) moveFacts {
	f := moveFacts{hasRecord: rec.ID != ""}
	if local, err := force.ReadLocal(in.dataDir, agent.Identity); err == nil && f.hasRecord {
		f.foreign = local.Token.Present && local.Cluster != rec.ClusterID
		f.superseded = failover.Supersedes(&rec, local.Token, local.Member)
	}
	if st, _, err := AgentHealth(ctx, in.get("health-listen")); err == nil {
		f.alone = st.Phase() == failover.Alone
	}
	cmd := systemd.Root.Command(ctx, in.Program, "status", "--json")
	cmd.Env = []string{systemd.SystemPath} // so that only the installed settings count
	out, exitErr := cmd.Output()           // it fails for each pair that is not protected
	var pair status.Pair
	if err := json.Unmarshal(out, &pair); err != nil {
		fmt.Fprintln(in.options.Log, "warning: twok status returned no result:", cmp.Or(exitErr, err))
	}
	f.overridden = pair.State == status.Overridden
	f.drained = pair.State == status.Drained
	if old, err := arbiter.Decode(pair.Arbiter.Stored); err == nil {
		f.paused = old.Pause
	}
	f.oldWorks = pair.Arbiter.State == "ok"
	return f
}

// mustConfirm does not take a script's silence for a yes.
func (in *installation) mustConfirm(ctx context.Context, action string) error {
	const hint = "if this is the right join token, add --yes to `twok service install agent --join`"
	switch {
	case action == "" || in.options.Yes:
		return nil
	case in.options.Confirm == nil:
		return ui.Hint(errors.New("nothing was installed: this would "+action), hint)
	}
	return ui.Hint(in.options.Confirm(ctx, action), hint)
}

// readRecord returns the zero value if the key holds no record.
func (in *installation) readRecord(ctx context.Context, trial *systemd.Trial,
) (arbiter.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	register, err := stores.OpenWith(in.get("arbiter"), trial.Variables())
	if err != nil {
		return arbiter.Record{}, err
	}
	value, _, err := arbiter.Current(register).Read(ctx)
	if err != nil {
		return arbiter.Record{}, ui.Hint(fmt.Errorf("nothing was installed: %w", err), printsToken)
	}
	if rec, err := arbiter.Decode(value); err == nil { // else twok arbiter init names the value
		return rec, nil
	}
	return arbiter.Record{}, nil
}

// rebind leaves an agent without a leader with an arbiter that works, by which it may take over.
func (in *installation) rebind(ctx context.Context, trial *systemd.Trial, needsLeader bool) error {
	fmt.Fprintln(in.options.Log, "binding the pair to", in.get("arbiter"))
	// The agent retires the old record, so that the pair does not stay unprotected for the wait.
	cmd := systemd.Root.Command(ctx, in.Program, "arbiter", "init", "--rebind", "--keep-old", "--json")
	cmd.Dir = filepath.Dir(in.service.SettingsFile) // gets what a damaged record held
	cmd.Env = []string{systemd.SystemPath, ui.ChildVariable, "TWOK_DATA_DIR=" + in.dataDir}
	for name, value := range trial.Variables() {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	err := cmd.Run()
	said, failure := ui.CutFailure(stderr.String())
	fmt.Fprint(in.options.Log, said)
	if failure != nil && failure.Code == bind.ExitNoLeader {
		if needsLeader {
			return ui.Hint(errors.New("nothing was installed: "+failure.Message),
				"run this first on a member that has a leader")
		}
		fmt.Fprintln(in.options.Log, "only this agent is moved:", ui.OneLine(failure.Message))
		return nil
	}
	return in.checkError(ctx, trial, err, stderr.String())
}

// evaluateMoved is evaluateAgent for what only the other member or a person can end.
func evaluateMoved(st agent.Status) (string, bool) {
	switch phase := st.Phase(); {
	case phase.HasLeader(), phase == failover.Starting:
		return "", false
	case st.Why() == failover.RecordAbsent:
		return "it uses this arbiter, which has no record yet. " +
			"Only if the other member is permanently gone, force a claim as twok status describes.", true
	}
	isOut := st.Phase() == failover.Lost || st.Phase() == failover.Fenced || st.Phase().Rejoins()
	return "it uses this arbiter, and its member is out of the cluster: see twok status",
		isOut && st.Arbiter == "ok"
}
