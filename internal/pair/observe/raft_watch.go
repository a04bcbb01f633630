package observe

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/etcd/membership"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	"twok/internal/pair/raftconf"
	"twok/internal/pair/snapfile"
)

const (
	// RaftInterval is how often the agent looks whether anything has changed that bears on Raft's
	// voters. A finding that may not last is made again after that time, and then ever more slowly.
	RaftInterval    = 100 * time.Millisecond
	maxRaftInterval = time.Minute
	// repairTimeout is how long a start of etcd waits for a repair that is not under way, and how
	// long one that has failed counts as impossible.
	repairTimeout = 10 * time.Second
)

// raftSubject is what a finding is about. It says nothing about another process or member ID.
type raftSubject struct {
	process etcdprocess.StartID // zero: none runs
	member  uint64
}

func subjectOf(p etcdprocess.Process, member uint64) raftSubject {
	if !p.Running {
		return raftSubject{member: member}
	}
	return raftSubject{p.StartID, member}
}

// raftWatch holds the latest finding on Raft's voters (P33). It outlasts a reload.
type raftWatch struct {
	installed nextBinary // has a lock of its own

	mu      sync.Mutex
	subject raftSubject
	found   raftconf.Finding
	err     error  // why there is no finding
	next    uint32 // the version of etcd's next start that it was made for
	// repairs counts the attempts at a repair. A finding from before the last one is dropped.
	repairs int
	// repairErr is why the last one has failed, at repairedAt.
	repairErr  error
	repairedAt time.Time
	// suspect is an etcd that started during a repair, and so may have read the file from before.
	suspect etcdprocess.StartID
	// settled are the snapshot files for which no repair is to be expected, so that no start waits.
	settled []snapfile.File
	// heldSince is when a start of etcd began to wait for a repair. Zero: none waits.
	heldSince time.Time
}

// finding returns what is known of this process and member.
func (w *raftWatch) finding(p etcdprocess.Process, member uint64) (raftconf.Finding, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	repairable := w.found.State == failover.RaftNextDiffers || w.found.State == failover.RaftDiffers
	switch {
	case w.subject != subjectOf(p, member):
		return raftconf.Finding{}, errChanging
	case p.Running && p.StartID == w.suspect &&
		(w.found.State == failover.RaftAgrees || w.found.State == failover.RaftExposed):
		return raftconf.Finding{State: failover.RaftDiffers,
			Detail: "etcd has started while a snapshot with outdated voters was being repaired"}, nil
	case repairable && w.repairErr != nil && time.Since(w.repairedAt) < repairTimeout:
		return raftconf.Finding{State: failover.RaftBeyondRepair,
			Detail: w.found.Detail + "; " + w.repairErr.Error()}, nil
	}
	return w.found, w.err
}

// OnRepair drops the finding that has led to a repair.
func (ins *Inspector) OnRepair(err error, suspect etcdprocess.StartID) {
	files, _ := snapfile.List(ins.cfg().DataDir) // without them the next start waits for a finding
	w := &ins.raft
	w.mu.Lock()
	defer w.mu.Unlock()
	// Without the locks an etcd with other voters may have kept its files from the repair.
	if ins.agent.View().Locked {
		w.settled = files
	}
	w.repairs++
	w.repairErr = err
	w.repairedAt = time.Now()
	if suspect != (etcdprocess.StartID{}) {
		w.suspect = suspect
	}
	if err == nil {
		w.found = raftconf.Finding{}
		w.err = errChanging
	}
}

// raftInputs change whenever a finding may.
type raftInputs struct {
	subject       raftSubject
	running, next uint32          // the versions
	voters        failover.Voters // as etcd has shown them last
	locked        bool
	repairs       int
}

// watchRaft keeps the finding up to date until ctx ends. It only observes.
func (ins *Inspector) watchRaft(ctx context.Context) {
	var last raftInputs
	var lastFiles, harmless []snapfile.File
	var again time.Time // zero: the last finding lasts
	wait := RaftInterval
	ins.poller.Every(ctx, RaftInterval, func(ctx context.Context, _ int) {
		etcd := ins.cfg().Etcd.Process()
		in, led := ins.raftInputs(ctx, etcd, last.voters)
		files, err := snapfile.List(ins.cfg().DataDir)
		changed := in != last || !slices.Equal(files, lastFiles) || err != nil
		due := changed || !again.IsZero() && time.Now().After(again)
		if !due || ins.agent.View().Phase.WorksOnData() {
			return
		}
		// Without a leader only a repair is urgent, and etcd needs the processor more.
		if !led && (slices.Equal(files, harmless) || !ins.agent.Raft().MayNeedRepair()) {
			harmless = files
			return
		}
		if changed {
			wait = RaftInterval
		}
		last = in
		lastFiles = files
		again = time.Time{}
		if !ins.renewFinding(ctx, etcd, in, files) {
			again = time.Now().Add(wait)
			wait = min(2*wait, maxRaftInterval)
		}
	})
}

func (ins *Inspector) raftInputs(ctx context.Context, etcd etcdprocess.Process,
	voters failover.Voters) (in raftInputs, led bool) {
	o := ins.poller.Observation()
	if o.Voters.Count != 0 {
		voters = o.Voters
	}
	next := ins.nextVersion(ctx, etcd)
	ins.raft.mu.Lock()
	defer ins.raft.mu.Unlock()
	in = raftInputs{subject: subjectOf(etcd, o.Member), running: ins.poller.RunningVersion(etcd),
		next: next, voters: voters, locked: ins.agent.View().Locked,
		repairs: ins.raft.repairs}
	return in, o.Etcd == failover.EtcdHasLeader && o.StartID == ProcessID(etcd)
}

// renewFinding makes a finding, and says whether it lasts as long as its inputs do.
func (ins *Inspector) renewFinding(ctx context.Context, etcd etcdprocess.Process, in raftInputs,
	files []snapfile.File) bool {
	// The database gets a change a moment after etcd shows it.
	db, dbErr := member.StoredMembership(ins.cfg().DataDir)
	current := dbErr == nil && (in.voters.Count == 0 || membership.VotersOf(db.Members) == in.voters)
	found, err := ins.agent.Raft().inspectRaft(ctx, etcd, in.running, in.next)
	w := &ins.raft
	w.mu.Lock()
	before := w.found
	if w.repairs == in.repairs {
		w.subject = in.subject
		w.next = in.next
		w.found = found
		w.err = err
		w.settled = nil
		if found.State == failover.RaftAgrees || found.State == failover.RaftBeyondRepair ||
			found.State == failover.RaftExposed {
			w.settled = files
		}
	}
	w.mu.Unlock()
	if found.Detail != before.Detail || found.State != before.State || found.Unstartable {
		ins.Checks.Wake()
	}
	if found.Detail != before.Detail && found.Detail != "" && found.State != failover.RaftExposed {
		ins.log.Warn("Raft's voters differ from the member list", zap.String("detail", found.Detail))
	}
	return err == nil && current && found.State != failover.RaftBeyondRepair && !found.Unstartable
}

// AwaitsRepair says whether a start of etcd has to wait, because it would load a file that the core
// may be about to have repaired. It does not ask the Etcd, so a supervisor may call it.
func (ins *Inspector) AwaitsRepair() bool {
	suspect := ins.cfg().Mode == daemon.Enforce && !ins.agent.View().Locked &&
		ins.agent.Raft().MayNeedRepair()
	files, err := snapfile.List(ins.cfg().DataDir)
	w := &ins.raft
	w.mu.Lock()
	defer w.mu.Unlock()
	if !suspect || err != nil || slices.Equal(files, w.settled) {
		w.heldSince = time.Time{}
		return false
	}
	if w.heldSince.IsZero() {
		w.heldSince = time.Now()
	}
	if time.Since(w.heldSince) < repairTimeout || ins.agent.Raft().Reading.Load() > 0 {
		return true
	}
	w.heldSince = time.Time{}
	return false
}

// EntriesToSnapshot is how many entries the local etcd has to apply at most, until a new snapshot
// ends the exposure of its log (P33). It is zero if the log is not exposed.
func (ins *Inspector) EntriesToSnapshot() uint64 {
	self, _ := ins.poller.Identity()
	found, _ := ins.raft.finding(ins.cfg().Etcd.Process(), self) // without one nothing is due
	return found.EntriesToSnapshot
}

// IsExposed says whether the log is exposed to the etcd that is installed at this moment.
func (ins *Inspector) IsExposed(ctx context.Context) bool {
	ins.poller.readProcess(ctx, 0)
	etcd := ins.InspectAgain(ctx).Process.Process
	next := ins.nextVersion(ctx, etcd)
	ins.raft.mu.Lock()
	known := ins.raft.next == next
	ins.raft.mu.Unlock()
	if known {
		return ins.EntriesToSnapshot() > 0
	}
	found, err := ins.agent.Raft().inspectRaft(ctx, etcd, ins.poller.RunningVersion(etcd), next)
	if err != nil {
		ins.log.Debug("Raft's voters are not known for the installed etcd", zap.Error(err))
	}
	return found.State == failover.RaftExposed
}

// raftCheck is the value of Obs.Raft. Agreement counts only together with the rest of what is known
// of the same process. An agent that only observes promises nothing, and repairs nothing.
func (ins *Inspector) raftCheck(o failover.Obs, etcd etcdprocess.Process) failover.RaftCheck {
	found, _ := ins.raft.finding(etcd, o.Member) // the check snapshots reports the error
	known := o.StartID == ProcessID(etcd) && (!etcd.Running || ins.poller.HasRead(etcd))
	enforces := ins.cfg().Mode == daemon.Enforce
	switch {
	case found.State == failover.RaftAgrees && (!known || !enforces):
		return failover.RaftUnchecked
	case found.State == failover.RaftNextDiffers && !enforces:
		return failover.RaftBeyondRepair
	}
	return found.State
}
