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
		return note.Etcd >= etcd36 // else its agent has not seen the upgrade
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

// dueRaftNote returns the note that the record should have of this member, if it has another one.
func (m *machine) dueRaftNote() (note arbiter.RaftNote, due bool) {
	s, o := &m.s, &m.s.Obs
	old := s.Rec.RaftNoteOf(o.Member)
	note = arbiter.RaftNote{Member: o.Member}
	switch {
	case o.Member == 0 || old.Member == 0 && o.Voters.Count > 2: // the record has two places
		return note, false
	case o.Unsafe || o.Raft == RaftDiffers || o.Raft == RaftBeyondRepair:
		return note, note != old
	}
	// An etcd opens its client port when an entry of its own is committed. With the right voters that
	// needed the other member, which so has all that an earlier etcd here may have committed alone.
	proven := o.Raft == RaftAgrees && o.Etcd == EtcdHasLeader
	note.Etcd = o.Version
	return note, note.Etcd != 0 && note != old && (proven || old.Etcd != 0)
}

// noteRaft brings this member's note up to date, and says whether that is under way. A survivor
// and a loser have no other voter that could rely on it.
func (m *machine) noteRaft() bool {
	s := &m.s
	if s.Phase == Alone || s.Phase == Lost || s.Phase == Fenced || m.refusal(ToNoteRaft) != None {
		return false
	}
	note, due := m.dueRaftNote()
	if due {
		m.swap(ForRaftNote, withRaftNote(s.Rec, note, s.Obs.PeerID, m.e.Stamp))
	}
	return due && s.SwapWhy == None
}

// keepRaftRight has the note written, the files repaired, and an etcd with other voters restarted.
// The note comes first, because the other member could claim while this etcd is down, and may lack
// what it has committed. A store that does not take the note delays nothing.
func (m *machine) keepRaftRight() {
	s := &m.s
	noting := m.noteRaft()
	switch {
	case s.Obs.Raft == RaftNextDiffers:
		m.emit(Action{Kind: RepairRaft, For: ToChangeData})
	case s.Obs.Raft == RaftDiffers && !noting && s.Phase != Fenced && s.RestartWait == 0:
		m.restart(ToRestartRaft)
	}
}

// restart has etcd restarted, and says whether the table and the slot allowed that.
func (m *machine) restart(op Operation) bool {
	return m.emit(Action{Kind: Restart, For: op, Repair: m.refusal(ToChangeData) == None})
}

// release gives the locks back, and lets etcd start with the right voters. Nothing refuses that.
func (m *machine) release(a Action) bool {
	a.Kind = Release
	a.Repair = m.refusal(ToChangeData) == None
	return m.emit(a)
}
