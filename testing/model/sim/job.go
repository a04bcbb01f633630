package sim

import (
	"encoding/binary"

	"go.etcd.io/raft/v3/raftpb"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// job is an action that is being carried out. Each stage of it is one point at
// which the world can change: a process can die, a link can break, a reply can be lost.
type job struct {
	act   failover.Action
	due   int
	end   int // deadline
	stage int
	inc   uint32 // the etcd that ran when the job began
	req   *request
	e     failover.Event

	members []failover.ConfMember // WriteToken: the list
	term    uint64
	mod     uint64
	rev     uint64 // Compare
	db      db     // ReadData beside a running etcd
	side    bool   // nobody waits for the answer
	unsafe  bool   // the agent had seen --force-new-cluster when it began
}

func (w *world) payloadOf(e *raftpb.Entry) (uint64, *payload, bool) {
	if e.GetType() != raftpb.EntryNormal || len(e.Data) != 8 {
		return 0, nil, false
	}
	id := binary.BigEndian.Uint64(e.Data)
	return id, &w.payloads[id], true
}

func (w *world) changeOf(e *raftpb.Entry) (failover.ConfChange, bool) {
	if e.GetType() != raftpb.EntryConfChange {
		return failover.ConfChange{}, false
	}
	if c, known := w.changes[string(e.Data)]; known {
		return c, true
	}
	cc := unmarshalConf(e)
	c := failover.ConfChange{Kind: failover.ChangeRemove, ID: cc.GetNodeId()}
	if len(cc.Context) == 8 {
		c = w.payloads[binary.BigEndian.Uint64(cc.Context)].conf
	}
	if w.changes == nil {
		w.changes = map[string]failover.ConfChange{}
	}
	w.changes[string(e.Data)] = c
	return c, true
}

// work moves every job on by as many stages as are due.
func (a *agent) work() {
	w := a.s.w
	for i := 0; i < len(a.jobs); i++ {
		j := a.jobs[i]
		for j.due <= w.now {
			if a.crashAfter > 0 {
				a.crashAfter--
				if a.crashAfter == 0 {
					a.kill()
					return
				}
			}
			if j.end == 0 {
				j.end = w.now + 8
				if j.act.Kind == failover.Compare {
					j.end = w.now + 14
				}
				j.e.Kind = j.act.Kind.Reply()
			}
			if !a.stage(j) {
				if j.due <= w.now {
					j.due = w.now + 1
				}
				continue
			}
			a.jobs = append(a.jobs[:i], a.jobs[i+1:]...)
			i--
			if !j.side {
				a.step(&j.e)
			} else {
				a.side = nil
			}
			*j = job{}
			w.free = append(w.free, j)
			break
		}
		if !a.up {
			return
		}
	}
}

// wait lets a job go on after up to n ticks.
func (j *job) wait(w *world, n int) bool {
	j.stage++
	j.due = w.now + w.r.IntN(n+1)
	return false
}

func (j *job) ends(o failover.Outcome, why failover.Reason) bool {
	j.e.Outcome, j.e.Why = o, why
	return true
}

func (j *job) done() bool   { return j.ends(failover.Done, failover.None) }
func (j *job) failed() bool { return j.ends(failover.Failed, failover.None) }

// stage carries out one stage; true: the action has ended and j.e is its answer.
func (a *agent) stage(j *job) bool {
	w := a.s.w
	if a.failing == j.act.Kind && j.stage == 0 {
		a.failing = failover.NoAction
		if j.act.Kind == failover.ReadRecord {
			j.e.Status = failover.Unavailable
		}
		return j.failed()
	}
	switch j.act.Kind {
	case failover.ReadRecord:
		return a.readRecord(j)
	case failover.Swap:
		return a.swap(j)
	case failover.PrereadWAL:
		j.e.Data = a.data(0)
		j.e.Data.NeedsNobody = j.e.Data.NeedsNobody && !w.off.Applying
		return j.done()
	case failover.DiscardOldWALs:
		return j.done()
	case failover.Stop:
		return a.stop(j)
	case failover.SendVote, failover.SendRemoval, failover.SendCommit, failover.SendStepDown:
		return a.sendMessage(j)
	case failover.ReadData:
		if j.act.Live {
			return a.readDataLive(j)
		}
		if !a.locked {
			return j.failed()
		}
		j.e.Data = a.data(j.act.Index)
		return j.done()
	case failover.Append:
		return a.append(j)
	case failover.Undo:
		return a.undo(j)
	case failover.Release:
		if a.s.disk.id == 0 {
			if j.act.Empty && w.reg.ver != 0 {
				w.violation("%s lets etcd start on an empty disk, and there is a record", a.s.name)
			}
			a.locked = false
			return j.done() // etcd is kept from starting (internal/pair/agent, mayStart)
		}
		if a.locked && a.repairs(j) {
			a.s.repairRaft()
		}
		a.locked = false
		if a.s.n == nil && !a.s.away && !a.s.cannotStart && a.s.launch() == failover.StartAllowed {
			a.s.startAt = w.now
			a.startEtcd()
			if a.s.n != nil && w.campaigns {
				a.s.n.alone = a.appended
			}
		}
		a.appended = 0
		return j.done()
	case failover.Restart:
		a.s.ledAlone = false
		return a.restart(j)
	case failover.RepairRaft:
		if j.stage == 0 {
			return j.wait(w, 2)
		}
		a.s.repairRaft()
		return j.done()
	case failover.Halt:
		return a.haltEtcd(j)
	case failover.Rewrite:
		return a.rewrite(j)
	case failover.Sample:
		return a.sample(j)
	case failover.WriteToken:
		return a.writeToken(j)
	}
	return a.remote(j)
}

func (a *agent) readRecord(j *job) bool {
	w, e := a.s.w, &j.e
	if j.stage == 0 {
		return j.wait(w, 1)
	}
	switch {
	case a.arb != arbUp:
		if a.arb == arbSilent && j.stage == 1 {
			j.stage, j.due = 2, w.now+3
			return false
		}
		e.Status = failover.Unavailable
		return j.ends(failover.Unknown, failover.None)
	case a.store().ver == 0:
		e.Status = failover.Absent
		a.noteReadForStart(nil)
	default:
		e.Status = failover.Readable
		e.Record, e.Version = a.served()
		a.showNotes(&e.Record)
		e.Seen, e.PauseOver = a.seen[e.Record.ID], a.pause.over(&e.Record, w.now)
		if w.off.Live.Won && a.st.Phase == failover.Rechecking { // only the swap is to keep two apart
			e.Status = failover.Unavailable
			break
		}
		a.noteOverridden(&e.Record)
		a.noteReadForStart(&e.Record)
		if a.unfenced(e) {
			break
		}
		a.seen[e.Record.ID] = max(e.Seen, e.Record.Generation)
		if w.off.VoidOrder && e.Record.Forced && e.Record.Survivor.ID == a.s.disk.id && (a.s.n == nil || a.s.n.lead == 0) {
			e.Record.WholeGeneration = 0
		}
	}
	return j.done()
}

func (a *agent) swap(j *job) bool {
	w := a.s.w
	switch j.stage {
	case 0:
		if j.act.Claim {
			a.noteClaim(&j.act.Record)
			w.tally.Claims++
		}
		a.hideNotes(&j.act.Record)
		a.notePromise(&j.act.Record)
		if a.believes() {
			a.believed = shown{j.act.Record, arbiter.At("believed")}
		}
		if err := w.tryEncoding(&j.act); err != nil {
			w.violation("%s cannot encode: %v", a.s.name, err)
			return j.ends(failover.Failed, failover.RecordGarbage)
		}
		if j.act.Claim {
			if w.off.Live.GiveBack && a.st.Live() {
				j.act.Own.Mark = a.st.Rec.MarkIndex
			}
			a.own = j.act.Own
		}
		j.wait(w, 1)
		j.due += a.springTraps(j)
		return false
	case 1:
		if w.off.OrderSwap && j.act.Claim && a.claim.fork.Index != 0 {
			a.claim.prev, a.claim.next = j.act.Prev, ptr(j.act.Record) // after the append
			return j.done()
		}
		if a.swallowsTo > w.now {
			w.tally.Swallowed++
			return j.done()
		}
		if j.act.Claim && !a.locked && !a.st.Live() && (a.store().rec.Drain || !j.act.Record.Drain) { // a drain takes nothing back
			w.checkTakeBack(&j.act)
		}
		fault := a.swapBad
		a.swapBad = swapFine
		switch {
		case a.arb == arbDown:
			return j.ends(failover.Failed, failover.RecordUnavailable)
		case a.arb == arbSilent:
			if w.r.IntN(2) == 0 {
				fault = swapLate
			} else {
				fault = swapNever
			}
		}
		switch fault {
		case swapFine:
			if a.store().swap(j.act.Prev, j.act.Record) || w.off.Live.Won && a.st.Live() {
				w.logRecord(j.act.Record)
				return j.done()
			}
			return j.ends(failover.Conflict, failover.None)
		case swapLost:
			a.store().swap(j.act.Prev, j.act.Record)
		case swapConflict:
			a.store().swap(j.act.Prev, j.act.Record)
			return j.ends(failover.Conflict, failover.None)
		case swapLate:
			a.store().late = append(a.store().late, lateSwap{w.now + w.r.IntN(12), j.act.Prev, j.act.Record})
		}
		j.stage, j.due = 2, w.now+1+w.r.IntN(3)
		return false
	}
	return j.ends(failover.Unknown, failover.None)
}

// tryEncoding encodes one record in sixteen, because all would take a fifth of a run.
func (w *world) tryEncoding(swap *failover.Action) (err error) {
	if w.nonce%16 == 0 {
		_, err = arbiter.Encode(swap.Record)
	}
	return err
}

func (w *world) logRecord(r arbiter.Record) {
	w.logf("record: generation %d, survivor %x, whole %d", r.Generation, r.Survivor.ID, r.WholeGeneration)
}

func (a *agent) stop(j *job) bool {
	w, s := a.s.w, a.s
	if a.locked {
		return j.done()
	}
	if j.stage == 0 {
		return j.wait(w, 2)
	}
	// SIGTERM or SIGKILL; the queued lock keeps the next start out.
	keep := -1
	if w.r.IntN(2) == 0 {
		keep = w.r.IntN(len(s.disk.pend) + 1)
	}
	a.endEtcd(j, keep)
	a.exits = 0
	a.locked = true
	a.leaving.halted = a.leaving.removed
	w.tally.Stops++
	return j.done()
}

// append is the offline append (P8): three writes, each synced before the next, and a kill
// between any two of them leaves the log as it is then. A forced claim's append is made in a copy, which takes the
// log's place in one exchange, under the new ID of a member that was removed (P18): a kill leaves nothing of it, or all.
func (a *agent) append(j *job) bool {
	w, d := a.s.w, a.s.disk
	if !a.locked {
		return j.failed()
	}
	forced := a.claim.fork.Index != 0
	if j.act.ID != 0 && d.id != j.act.ID && w.off.InPlace {
		d.id = j.act.ID
		a.reread()
		j.due = w.now + w.r.IntN(2)
		return false
	}
	last, lastTerm := d.last()
	switch j.stage {
	case 0:
		term := max(d.hs.term, lastTerm) + 1
		if term > j.act.Term || last == 0 || (term < j.act.Term && !forced) {
			return j.failed()
		}
		if !w.off.ForceTerm {
			term = j.act.Term
		}
		if w.off.NextTerm {
			term--
		}
		j.term = term
		if forced && !w.off.InPlace {
			return j.wait(w, 1) // in the copy
		}
		a.vote(j)
		return j.wait(w, 1)
	case 1:
		whole := forced && !w.off.InPlace
		if whole {
			if j.act.ID != 0 && d.id != j.act.ID {
				d.id = j.act.ID
				a.reread()
			}
			a.vote(j)
		}
		if forced {
			w.beginHistory(a, arbiter.Position{Index: last + 1, Term: j.term})
		}
		for _, e := range a.changes(j, last) {
			w.checkLogMatching(a.s, e)
			d.entry(e)
		}
		if whole {
			a.commit()
		}
		return j.wait(w, 1)
	case 2:
		if d.hs.commit != last {
			a.commit()
		}
		if a.claim.next != nil { // Off.OrderSwap
			w.reg.swap(a.claim.prev, *a.claim.next)
			a.claim.next = nil
		}
		a.appended = j.term
		w.logf("%s appended: log ends at %d/%d", a.s.name, last, lastTerm)
	}
	return j.done()
}

// vote is the append's first write.
func (a *agent) vote(j *job) {
	d := a.s.disk
	d.before, d.chain = d.hs, len(a.s.w.histories[d.hist].chain)
	d.hs = hardState{j.term, d.id, d.hs.commit}
}

// commit is its last one.
func (a *agent) commit() {
	d := a.s.disk
	d.hs.commit, _ = d.last()
	d.saved = d.hs
}

// changes are the entries of an append, in etcd's order (walsurgery/join.go).
func (a *agent) changes(j *job, last uint64) (ents []*raftpb.Entry) {
	w, act := a.s.w, &j.act
	place := func() (index, term *uint64) { return ptr(last + 1 + uint64(len(ents))), ptr(j.term) }
	for i, id := range act.Remove {
		if act.ID != 0 && i == int(act.FormerIDs) {
			index, term := place()
			p := w.addPayload(payload{kind: payConf, conf: failover.ConfChange{Kind: failover.ChangeAdd, ID: act.ID, PeerURLs: a.s.peerURLs()}})
			cc := raftpb.ConfChange{Id: ptr(uint64(0)), Type: raftpb.ConfChangeAddNode.Enum(), NodeId: ptr(act.ID), Context: payBytes(p)}
			ents = append(ents, &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Index: index, Term: term, Data: marshal(&cc)})
		}
		if id != 0 {
			index, term := place()
			ents = append(ents, removal(*index, *term, id))
		}
	}
	if len(ents) == 0 {
		index, term := place()
		ents = append(ents, &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Index: index, Term: term})
	}
	return ents
}

func ptr[T any](v T) *T { return &v }

func removal(index, term, id uint64) *raftpb.Entry {
	cc := raftpb.ConfChange{Id: ptr(uint64(0)), Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: ptr(id)}
	return &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Index: ptr(index), Term: ptr(term), Data: marshal(&cc)}
}

// rewrite is walsurgery.RewriteID or rejoin.Reset: one exchange, before it the old
// directory, after it the new one.
func (a *agent) rewrite(j *job) bool {
	w, s := a.s.w, a.s
	if !a.locked {
		return j.failed()
	}
	if j.stage == 0 {
		return j.wait(w, 2)
	}
	if j.stage == 1 {
		a.checkLossIsReported(&j.act)
		if j.act.Restore {
			s.disk, s.aside = s.aside, s.disk
			s.disk.rottenBeside = 0
			w.tally.Restored++
		} else if j.act.Keep || w.off.KeepLog || a.keeps() {
			a.checkKeptLog()
			s.disk.id = j.act.ID
		} else {
			s.setAside(j.act.Why)
			s.disk = &disk{id: j.act.ID}
			w.resets++
			if j.act.Why == failover.StartFailed {
				w.tally.BegunAnew++
			}
		}
		a.reread()
		return j.wait(w, 1)
	}
	if w.r.IntN(20) == 0 {
		return j.failed() // after the exchange
	}
	return j.done()
}

func (a *agent) reread() {
	a.s.disk.fence, a.s.ledAlone = failover.None, false // the WAL's directory was exchanged
	a.obs = a.obs.WithNewID(a.s.disk.id, clusterID)
}
