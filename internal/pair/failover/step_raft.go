package failover

import "twok/arbiter"

// Everything rests on each write needing both members. This file keeps that true of the local
// etcd's Raft (P33), and tells the other member's agent whether it is (P34).

// etcd36 is the one line of etcd that can give Raft other voters than its member list by itself.
const etcd36 = 3<<16 | 6

// needsOther says whether there is evidence that a member, whose etcd is of this minor version,
// commits nothing without the other voter. Without a note only the version can show that.
func needsOther(rec *arbiter.Record, member uint64, version uint32) bool {
	note := rec.RaftNoteOf(member)
	switch {
	case note.Member == 0:
		return version != 0 && version != etcd36
	case version == etcd36:
		return note.Etcd == etcd36 // else its agent has not seen that etcd come
	}
	return note.Etcd != 0
}

// withRaftNote puts a note into the record. Beside it stays the note of the member other, or else
// the newest one.
func withRaftNote(rec arbiter.Record, note arbiter.RaftNote, other uint64,
	st Stamp) arbiter.Record {
	next := stamped(rec, st)
	next.Raft = [2]arbiter.RaftNote{note}
	for _, old := range rec.Raft {
		if old.Member == 0 || old.Member == note.Member {
			continue
		}
		next.Raft = [2]arbiter.RaftNote{old, note}
		if old.Member == other {
			break
		}
	}
	return arbiter.Fit(next)
}

// raftIsWrong says whether this etcd may commit alone, or a start without the agent may.
func (o *Obs) raftIsWrong() bool {
	return o.Unsafe || o.Raft >= RaftDiffers
}

// raftIsProven says whether this etcd is right, and makes up for every earlier one. An etcd opens
// its client port when an entry of its own is committed. With the right voters that needed the
// other member, which so has all that an earlier etcd here may have committed alone.
func (o *Obs) raftIsProven() bool {
	return !o.Unsafe && o.Raft == RaftAgrees && o.Etcd == EtcdHasLeader
}

// RaftPast is what one run of an agent has seen of all its member's etcds, which a repair hides.
type RaftPast uint8

// The pasts.
const (
	PastUnseen RaftPast = iota // an etcd may have been wrong before the agent's start
	PastRight                  // one was proven, and none was wrong since
	PastWrong                  // one was wrong, and none was proven since
)

func (p RaftPast) after(o *Obs) RaftPast {
	switch {
	case o.raftIsWrong():
		return PastWrong
	case p == PastUnseen && o.Raft == RaftNextDiffers && !o.Running: // the last etcd may have had that
		return PastWrong
	case o.raftIsProven():
		return PastRight
	}
	return p
}

// dueRaftNote returns the note that the record should have of this member, if it has another one.
func (m *machine) dueRaftNote() (note arbiter.RaftNote, due bool) {
	s, o := &m.s, &m.s.Obs
	old := s.Rec.RaftNoteOf(o.Member)
	note = arbiter.RaftNote{Member: o.Member}
	switch {
	case o.Member == 0 || old.Member == 0 && o.Voters.Count > 2: // the record has two places
		return note, false
	case s.RaftPast == PastWrong:
		return note, note != old
	}
	note.Etcd = o.Version
	if o.RunningVersion == etcd36 { // the other agent sees this one, whatever is installed
		note.Etcd = etcd36
	}
	// An upgrade that fails is a loss like any other. A yes of 3.6 counts beside every version, so it
	// is written as soon as that etcd may run, and stays until another one is proven.
	renews := s.RaftPast == PastRight && old.Etcd != 0 && note.Etcd == etcd36
	return note, note.Etcd != 0 && note != old && (o.raftIsProven() || renews)
}

// noteRaft brings this member's note up to date, and says whether the other member may still rely
// on another one. A survivor and a loser have no other voter that could.
func (m *machine) noteRaft() (outdated bool) {
	s := &m.s
	note, due := m.dueRaftNote()
	// The phase is still that of the last tick.
	seesOtherVoter := s.Obs.Etcd == EtcdHasLeader && s.Obs.Voters.Count > 1
	if !due || s.Phase == Fenced || (s.Phase == Alone || s.Phase == Lost) && !seesOtherVoter {
		return false
	}
	why := m.refusal(ToNoteRaft)
	if why == None {
		m.swap(ForRaftNote, withRaftNote(s.Rec, note, s.Obs.PeerID, m.e.Stamp))
	}
	return why == None || s.RecStatus != Readable && s.RecStatus != Absent
}

// keepRaftRight has the note written, the files repaired, and an etcd with other voters restarted.
// The note comes first, because the other member could claim while this etcd is down, and may lack
// what it has committed. That member holds back only while it reaches this etcd. So in a partition
// a store that does not take the note delays nothing.
func (m *machine) keepRaftRight() {
	s := &m.s
	storeWorks := s.RecStatus == Readable && s.SwapWhy == None
	awaitsNote := m.noteRaft() && (storeWorks || s.Obs.PeerReachable)
	switch {
	case s.Obs.Raft == RaftNextDiffers:
		m.emit(Action{Kind: RepairRaft, For: ToChangeData})
	case s.Obs.Raft == RaftDiffers && !awaitsNote && s.Phase != Fenced && s.RestartWait == 0:
		restart := Action{Kind: Restart, For: ToRestartRaft, Repair: m.refusal(ToChangeData) == None}
		s.Permit = m.emit(restart) || s.Permit
	}
}

// release gives the locks back, and lets etcd start with the right voters. Nothing refuses that.
func (m *machine) release(a Action) bool {
	if !m.unlock(a) {
		return false
	}
	m.s.Permit = true
	return true
}

// unlock gives the locks back without a permit, so a fence on the disk stays (P38).
func (m *machine) unlock(a Action) bool {
	a.Kind = Release
	a.Repair = !m.s.Obs.LockLost && m.refusal(ToChangeData) == None
	if !m.emit(a) {
		return false
	}
	m.s.Fence = Fence{}
	return true
}
