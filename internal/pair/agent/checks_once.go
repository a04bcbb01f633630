package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/clock"
	"twok/internal/daemon"
	"twok/internal/daemon/check"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/backup/keeper"
	"twok/internal/pair/failover"
	"twok/internal/pair/observe"
	"twok/internal/pair/preflight"
	"twok/internal/pair/probe"
	"twok/internal/pair/statefile"
	"twok/internal/ui"
	"twok/walsurgery"
)

// Report is the result of `twok agent --check`.
type Report struct {
	OK      bool                   `json:"ok"`
	DataDir string                 `json:"data_dir"`
	Arbiter string                 `json:"arbiter"`
	Taken   []etcdsettings.Setting `json:"taken"`
	Checks  []check.Result         `json:"checks"`

	// The installer chooses claim-after and the backups by these.
	HasRecord         bool                `json:"has_record,omitempty"`
	LeastClaimAfterMS int64               `json:"least_claim_after_ms,omitempty"`
	OtherAgent        *agentreport.Report `json:"other_agent,omitempty"`
}

// Show implements daemon.Report.
func (r Report) Show(out io.Writer) error {
	return errors.Join(etcdsettings.Show(out, r.Taken), preflight.Show(out, r.Checks))
}

// Err names the checks that refuse.
func (r Report) Err() error {
	refused := check.Names(r.Checks, check.Refused)
	if len(refused) == 0 {
		return nil
	}
	consequence := "this member cannot be armed"
	if !preflight.PreventsArming(r.Checks) {
		consequence = "this member can take over, but these must be fixed"
	}
	return ui.Hint(fmt.Errorf("%s: %s", consequence, strings.Join(refused, ", ")),
		"docs/reasons.md#check-"+refused[0]+" explains the first one")
}

// CheckSettings completes the settings as a [Daemon] does, and runs Check.
func CheckSettings(ctx context.Context, given Config, p daemon.Process) (daemon.Report, error) {
	d := newDaemon(given, p)
	d.isStarting = true
	cfg, err := d.complete(ctx, given)
	if err != nil {
		return nil, err
	}
	cfg.Warnings = append(cfg.Warnings, cfg.urlProblems()...)
	if !p.JSON {
		cfg.Progress = func(what string) { fmt.Fprintln(p.Stderr, "checking", what) }
	}
	return Check(ctx, cfg)
}

// Check runs, once, the checks that an agent with this configuration runs before it arms. It needs
// no agent and may run beside one. It stops nothing and locks nothing. It writes only the probe's
// scratch register and, for a moment, scratch directories in the data directory and an object
// beside the backups. An error means that the configuration is wrong or that ctx has ended.
func Check(ctx context.Context, cfg Config) (r Report, err error) {
	a, err := New(cfg)
	if err != nil {
		return r, err
	}
	// Work on a copy of the state file that is never written back, because the directory's agent may
	// be running. If the file cannot be read, a check reports that.
	a.stateFile, _ = statefile.Copy(a.cfg().DataDir)
	if err := a.newObservers(); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, a.local.Close(), a.cfg().client.Close()) }()

	var f preflight.Facts
	a.inspector.Inspect(ctx, &f, true)
	// A busy etcd may need longer to hash the password than a call may take. A running agent repeats
	// its checks anyway. There is one login at each member.
	for range 2 {
		if !a.cfg().Dialer.Login.AwaitLate(ctx) {
			break
		}
		a.inspector.Inspect(ctx, &f, true)
	}
	a.cfg().Progress("the arbiter, by probing its store, which takes as long as forty requests")
	a.inspectArbiter(ctx, &f)
	f.Now = time.Now() // the probe of a distant store is long, and the record may be written meanwhile
	id := f.Etcd.Member
	if id == 0 { // after a double failure etcd is silent, but this member's agent has the health port
		id = f.Etcd.Data
	}
	f.Health = preflight.InspectHealth(ctx, a.cfg().HealthListen, arbiter.KnownID(id))
	r = Report{DataDir: cfg.DataDir, Arbiter: cfg.ArbiterName, Checks: preflight.Run(&f),
		Taken:             append([]etcdsettings.Setting{}, cfg.Inherited.Taken...),
		LeastClaimAfterMS: preflight.LeastClaimAfter(&f).Milliseconds(),
		HasRecord:         f.Arbiter.Record != "",
		OtherAgent:        a.otherAgent(ctx, &f)}
	if cfg.Backup.Store != nil {
		a.cfg().Progress("the store of the backups")
		r.Checks = append(r.Checks, keeper.Try(ctx, cfg.Backup.Store))
	}
	r.OK = r.Err() == nil
	return r, ctx.Err()
}

// otherAgent returns the report of the other voter's agent, or nil.
func (a *Agent) otherAgent(ctx context.Context, f *preflight.Facts) *agentreport.Report {
	if f.Etcd.Err != nil || len(f.Other) != 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, observe.CheckTimeout)
	defer cancel()
	report, found, err := agentreport.ReadLocal(ctx, a.cfg().client, arbiter.FormatID(f.Other[0].ID))
	if err != nil { // the checks of etcd's client port name the cause
		a.log.Debug("no report of the other agent", zap.Error(err))
	}
	if !found {
		return nil
	}
	return &report
}

// inspectArbiter probes the store, reads the record, and asks the core whether it would arm the
// member.
func (a *Agent) inspectArbiter(ctx context.Context, f *preflight.Facts) {
	id := f.Etcd.Member
	cluster := f.Etcd.Cluster
	if id == 0 {
		if md, err := walsurgery.ReadMetadata(a.cfg().walDir()); err == nil {
			id = md.MemberID
			cluster = md.ClusterID
		}
	}
	scratchID := a.stateFile.ScratchID(id)
	arb := &f.Arbiter
	// This member's agent may be probing under its own name.
	suffix := ScratchSuffix(scratchID) + "-check"
	if f.Etcd.Err == nil || a.cfg().Circular == nil {
		err := a.checkCircular(ctx, suffix, cluster)
		if arbiter.Class(err) == arbiter.ErrForbidden {
			err = a.checkCircular(ctx, ScratchSuffix(scratchID), cluster)
		}
		a.inspector.Checks.SetCircular(err)
	}
	if a.cfg().Scratch == nil {
		a.inspector.Checks.SetProbe(probe.Report{}, errors.New("no scratch key is available"))
	} else {
		rep, err := a.probe(ctx, suffix)
		if arbiter.Class(err) == arbiter.ErrForbidden { // the store may allow exact names only
			suffix = ScratchSuffix(scratchID)
			rep, err = a.probe(ctx, suffix)
		}
		for try := 0; errors.Is(err, probe.ErrBusy) && try < 5; try++ {
			if !clock.Sleep(ctx, probeRetryInterval) {
				break
			}
			rep, err = a.probe(ctx, suffix)
		}
		a.inspector.Checks.SetProbe(rep, err)
	}
	a.inspector.Checks.FillArbiterFacts(arb)
	if !arb.CircularChecked {
		arb.Circular = errors.New(
			"etcd does not respond, so its store cannot be compared with the arbiter's")
	}
	arb.SharedHost = a.sharedHost(ctx)

	a.poller.PollOnce(ctx)
	switch {
	case arb.IsCircular || arb.Report.Problem != nil:
		a.poller.SetStoreState(failover.StoreProbeFailed)
	case arb.ProbeErr != nil || arb.Circular != nil:
		a.poller.SetStoreState(failover.StoreNotProbed)
	}
	obs, _ := a.poller.TakeObservation()
	read := failover.Event{Kind: failover.RecordRead}
	rctx, cancel := context.WithTimeout(ctx, arbiterTimeout)
	arb.ReadErr = a.readRecord(rctx, &read)
	cancel()
	arb.Status = read.Status
	if read.Status == failover.Readable && obs.Token.Present {
		obs.Ineligible = a.inspector.RehearseOnce(ctx, &read.Record, &obs)
	}
	tick := failover.Event{Kind: failover.Tick, Ticks: 1, Obs: obs}
	s, _ := failover.Step(failover.New(a.cfg().Params(), a.stateFile.OwnClaim()), tick)
	asks := s.ArbiterAction == failover.ReadRecord
	for _, e := range []failover.Event{read, tick} {
		s, _ = failover.Step(s, e) // the actions are not carried out
	}
	arb.Armed, arb.Reason = s.Armed()
	arb.Evaluated = asks && obs.Etcd == failover.EtcdHasLeader && obs.Voters.Count > 0
	arb.Alone = s.Phase == failover.Alone
	if read.Status == failover.Readable {
		r := read.Record
		arb.Record = r.ID
		arb.Cluster = r.ClusterID
		arb.Generation = r.Generation
		arb.Written = time.UnixMilli(r.WrittenAt)
	}
}
