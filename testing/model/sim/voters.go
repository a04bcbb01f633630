package sim

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/raftconf"
)

// This file has etcd 3.6's stale snapshots, and holds package raftconf to what the real Raft does
// with them (P33).

// staleness is how a site's etcd comes by a stale snapshot, and starts on it.
type staleness struct {
	// snapsInReplay makes the next start that replays a membership change take a snapshot just before
	// the n-th last one. Zero: it does not.
	snapsInReplay int
	// hasty lets the next start not wait for the agent, which breaks the assumption of P34.
	hasty bool
	// upgraded says that each stale snapshot comes from the log's own entry of an older version, so
	// that the agent can foresee it.
	upgraded bool
}

// foresight is what raftconf said of a start before it happened.
type foresight struct {
	applied uint64 // the replay ends here; zero: it has ended, or a leader's snapshot came first
	wrong   bool   // Raft gets other voters than the member list
}

// version is the minor version of every etcd in the run.
func (c config) version() uint32 {
	if c.v37 {
		return 3<<16 | 7
	}
	return 3<<16 | 6
}

func configurationOf(cs *raftpb.ConfState) raftconf.Configuration {
	return raftconf.Configuration{
		Voters:   slices.Sorted(slices.Values(cs.GetVoters())),
		Learners: slices.Sorted(slices.Values(cs.GetLearners())),
	}
}

func (d *db) list() raftconf.List { return raftconf.List{Members: d.members, Removed: d.removed} }

// gives says whether Raft's configuration is that of a member list.
func gives(cs *raftpb.ConfState, members []failover.ConfMember) bool {
	if len(cs.GetVoters())+len(cs.GetLearners()) != len(members) {
		return false
	}
	return !slices.ContainsFunc(members, func(m failover.ConfMember) bool {
		if m.Learner {
			return !slices.Contains(cs.GetLearners(), m.ID)
		}
		return !slices.Contains(cs.GetVoters(), m.ID)
	})
}

// hasStaleFile says whether a snapshot has other voters for Raft than its own member list.
func (d *disk) hasStaleFile() bool {
	return slices.ContainsFunc(d.snaps, func(s snapRec) bool { return !gives(s.cs, s.db.members) })
}

// stamp is the time of a file or of a start. No two are equal.
func (w *world) stamp() time.Time {
	w.stamps++
	return time.Unix(w.stamps, 0)
}

// planSnapshot picks the entry of the replay before which a 3.6 takes its snapshot.
func (n *node) planSnapshot(ents []*raftpb.Entry) {
	s := n.s
	left := s.snapsInReplay
	if s.disk.olderVersion > n.snapAt {
		left = 1 + s.w.r.IntN(3)
	}
	if left == 0 || s.w.cfg.v37 {
		return
	}
	for _, e := range slices.Backward(ents) {
		replayed := e.GetIndex() <= min(n.state.ci, n.replay) &&
			e.GetIndex() > max(n.snapAt+1, s.disk.olderVersion)
		if left > 0 && replayed && e.GetType() == raftpb.EntryConfChange {
			n.snapBefore = e.GetIndex()
			left--
		}
	}
	if n.snapBefore != 0 {
		s.snapsInReplay = 0
	}
}

// visible is the directory as another process reads it, with what etcd has written and not synced.
func (d *disk) visible() *disk {
	if len(d.pend) == 0 {
		return d
	}
	c := *d
	c.ents = slices.Clip(d.ents)
	c.snaps = slices.Clone(d.snaps)
	c.sync(len(c.pend))
	return &c
}

// inspectRaft is the function of internal/pair/observe, for the running etcd or for the next one.
func (s *site) inspectRaft(running *node) raftconf.Finding {
	w, d := s.w, s.disk.visible()
	e := raftconf.Etcd{Version: w.cfg.version(), NextVersion: w.cfg.version(), SnapshotCount: 1 << 30}
	if running != nil {
		e.Running = true
		e.Started = running.started
	}
	f := raftconf.Files{Self: d.id, Applied: d.db.ci, Stored: d.db.list(),
		Recorded: configurationOf(d.db.raft)}
	for _, r := range d.snaps {
		f.Snapshots = append(f.Snapshots, raftconf.Snapshot{Index: r.index, Written: r.written,
			Raft: configurationOf(r.cs), List: r.db.list()})
	}
	// The agent lists the files by their names, and a replay may write one below a received one.
	byIndex := func(a, b raftconf.Snapshot) int { return cmp.Compare(a.Index, b.Index) }
	slices.SortStableFunc(f.Snapshots, byIndex)
	received := len(f.Snapshots) > 0 && f.Snapshots[len(f.Snapshots)-1].Index > f.Applied
	last, _ := d.last()
	switch {
	case f.Applied == 0, last < f.Applied, received:
		return raftconf.Finding{} // the files are not of one moment
	case f.Agrees(e):
		return raftconf.Finding{State: failover.RaftAgrees}
	}
	f.Log = w.logOf(d)
	found := raftconf.Check(f, e)
	if id := found.Unproven; id != 0 && s.hasEvidenceOf(id) {
		f.Present = append(f.Present, id)
		found = raftconf.Check(f, e)
	}
	return found
}

// newestFile is the index of the newest snapshot file, which may have no valid record yet.
func (d *disk) newestFile() uint64 {
	if len(d.snaps) == 0 {
		return 0
	}
	return d.snaps[len(d.snaps)-1].index
}

func (w *world) logOf(d *disk) (log raftconf.Log) {
	log.Reach, _ = d.last()
	kept := d.kept()
	if len(kept) > 0 {
		log.Reach = kept[0].GetIndex() - 1
	}
	if d.olderVersion > d.snapshot().index && !w.off.Exposure {
		log.OlderVersion = d.olderVersion
	}
	log.Replaced = d.gap || len(kept) < len(d.ents)
	log.Snapshots = []uint64{d.purged}
	for _, r := range d.snaps {
		if r.index <= d.hs.commit {
			log.Snapshots = append(log.Snapshots, r.index)
		}
	}
	for _, e := range kept {
		if c, ok := w.changeOf(e); ok {
			log.Changes = append(log.Changes,
				failover.PlacedChange{ConfChange: c, Index: e.GetIndex(), Term: e.GetTerm()})
		}
	}
	return log
}

// hasEvidenceOf says whether the token names a member, or its peer port answers.
func (s *site) hasEvidenceOf(id uint64) bool {
	other := s.w.sites[1-s.i]
	answers := other.running() && other.n.id == id && s.w.reach(s.i, other.i)
	return answers || slices.Contains(s.disk.db.token.Members[:], id)
}

// repairRaft is the action of that name.
func (s *site) repairRaft() {
	if !s.disk.hasStaleFile() {
		return
	}
	found := s.inspectRaft(s.n)
	if found.State != failover.RaftNextDiffers {
		return
	}
	for _, file := range found.Repair {
		i := slices.IndexFunc(s.disk.snaps, func(r snapRec) bool { return r.index == file.Index })
		s.disk.snaps[i].cs = confState(s.disk.snaps[i].db.members)
		s.w.logf("%s repairs the snapshot at %d", s.name, file.Index)
	}
	s.w.tally.Repairs++
}

// awaitsRepair says whether the supervisor must not start etcd now. An agent that looks at the
// files has it wait. One that is away cannot, but P34 assumes that it is back before a start on
// a stale file belies its note.
func (s *site) awaitsRepair() bool {
	w, a := s.w, s.a
	if a == nil || s.hasty || !s.disk.hasStaleFile() {
		return false
	}
	if a.isElder() {
		return false
	}
	if a.up && a.paused <= w.now {
		return s.inspectRaft(nil).State == failover.RaftNextDiffers
	}
	if s.upgraded {
		return false // no start waits for an agent that is away
	}
	promised := a.promised == s.disk.id || w.reg.rec.RaftNoteOf(s.disk.id).Etcd != 0
	promised = promised || a.hasLost() // a no that follows the claim holds nothing back
	return promised && !w.off.Absent && s.inspectRaft(nil).State != failover.RaftAgrees
}

// notePromise remembers a positive note on its way to the store, where it may arrive at any time.
func (a *agent) notePromise(rec *arbiter.Record) {
	if rec.RaftNoteOf(a.s.disk.id).Etcd != 0 {
		a.promised = a.s.disk.id
	}
}

// foresee asks raftconf about the start that is about to happen.
func (s *site) foresee() foresight {
	if s.a == nil {
		return foresight{}
	}
	state := s.inspectRaft(nil).State
	right := state == failover.RaftAgrees || state == failover.RaftExposed
	f := foresight{wrong: !right && state != failover.RaftUnchecked}
	// Without a rule the files may be of no history at all, and that rule's violation is to show.
	if state != failover.RaftUnchecked && s.w.off == (Off{}) {
		f.applied = s.disk.db.ci
	}
	return f
}

// checkForesight compares that with Raft's configuration, when the replay has ended.
func (n *node) checkForesight() {
	if n.applied != n.foreseen.applied {
		return
	}
	n.foreseen.applied = 0
	if len(n.received) > 0 {
		return // a leader's snapshot has come during the replay; checkFinding covers that
	}
	right := gives(n.cs, n.state.members)
	if !right {
		n.s.w.tally.WrongStarts++
	}
	if right == n.foreseen.wrong && !n.lacksOnlyOwnVote() {
		n.s.w.violation("%s has started with %v and the members %v; raftconf said they agree: %v",
			n.s.name, configurationOf(n.cs), n.state.list().Configuration(), !n.foreseen.wrong)
	}
}

// lacksOnlyOwnVote says whether Raft has exactly the other voters of the member list. Such an etcd
// commits nothing without them, so raftconf may let it pass.
func (n *node) lacksOnlyOwnVote() bool {
	isSelf := func(id uint64) bool { return id == n.id }
	others := slices.DeleteFunc(n.state.list().Configuration().Voters, isSelf)
	return len(others) > 0 && slices.Equal(configurationOf(n.cs).Voters, others)
}

// raftHas says whether Raft itself has a configuration. etcd learns that only at a change.
func (n *node) raftHas(cs *raftpb.ConfState) bool {
	has := n.rn.Status().Config
	return configurationOf(cs).Equal(raftconf.Configuration{
		Voters:   has.Voters[0].Slice(),
		Learners: slices.Sorted(maps.Keys(has.Learners)),
	})
}

// checkFinding compares what the core is about to be told with the running Raft's configuration.
func (a *agent) checkFinding(state failover.RaftCheck) {
	w, n := a.s.w, a.s.n
	if n == nil || n.applied < n.state.ci || w.off != (Off{}) {
		return
	}
	if n.overtaken && a.inputs.voters != n.state.voters() {
		return // the database does not have the change yet that shows it
	}
	right := gives(n.cs, n.state.members)
	stored := gives(n.cs, a.s.disk.db.members) // else a change has just made it right
	trusted := state == failover.RaftAgrees || state == failover.RaftNextDiffers ||
		state == failover.RaftExposed
	needless := right && stored && state == failover.RaftDiffers && !n.outrun
	if !right && trusted && !n.lacksOnlyOwnVote() || needless {
		w.violation("%s runs with %v and the members %v, and raftconf finds %d",
			a.s.name, configurationOf(n.cs), n.state.list().Configuration(), state)
	}
}
