package failover

import (
	"testing"

	"twok/arbiter"
)

const v35 = 3<<16 | 5

type notes = [2]arbiter.RaftNote

func noteOf(member uint64, etcd uint32) arbiter.RaftNote {
	return arbiter.RaftNote{Member: member, Etcd: etcd}
}

// asked returns the action of a kind, or the zero value.
func asked(acts []Action, kind ActionKind) Action {
	for _, a := range acts {
		if a.Kind == kind {
			return a
		}
	}
	return Action{}
}

// What counts as evidence that a member's Raft counts the other one (P34).
func TestNeedsOther(t *testing.T) {
	for _, c := range []struct {
		name    string
		note    arbiter.RaftNote
		version uint32
		want    bool
	}{
		{"no note, 3.5", noteOf(idA, v36), v35, true},
		{"no note, 3.6", noteOf(idA, v36), v36, false},
		{"no note, 3.7", noteOf(idA, v36), v37, true},
		{"no note, no version", noteOf(idA, v36), 0, false},
		{"a note of 3.6", noteOf(idB, v36), v36, true},
		{"a note from before the upgrade to 3.6", noteOf(idB, v35), v36, false},
		{"a note from before the upgrade to 3.7", noteOf(idB, v36), v37, true},
		{"a note of 3.7, and 3.6 runs", noteOf(idB, v37), v36, false},
		{"a note of 3.5", noteOf(idB, v35), v35, true},
		{"a note, no version", noteOf(idB, v35), 0, true},
		{"a negative note, 3.6", noteOf(idB, 0), v36, false},
		{"a negative note, 3.7", noteOf(idB, 0), v37, false},
	} {
		rec := arbiter.Record{Raft: notes{c.note}}
		same(t, c.name, needsOther(&rec, idB, c.version), c.want)
	}
}

// Beside a new note stays the other member's, or else the newest one.
func TestWithRaftNote(t *testing.T) {
	a, b, c := noteOf(idA, v36), noteOf(idB, v36), noteOf(idC, v36)
	mine := noteOf(idA, 0)
	for _, row := range []struct {
		name  string
		old   notes
		other uint64
		want  notes
	}{
		{"the first one", notes{}, idB, notes{mine}},
		{"the first one, the other member unknown", notes{}, 0, notes{mine}},
		{"the own one only", notes{a}, 0, notes{mine}},
		{"beside the other member's", notes{a, b}, idB, notes{b, mine}},
		{"a former member's goes", notes{b, c}, idB, notes{b, mine}},
		{"the other member has none: the newest one stays", notes{c}, idB, notes{c, mine}},
		{"an older one goes", notes{c, b}, idB, notes{b, mine}},
		{"the other member unknown: the newer one stays", notes{b, c}, 0, notes{c, mine}},
		{"the other member unknown: the only one stays", notes{b}, 0, notes{b, mine}},
	} {
		rec := baseRecord()
		rec.Raft = row.old
		next := withRaftNote(rec, mine, row.other, Stamp{Nonce: "new"})
		same(t, row.name, next.Raft, row.want)
		same(t, row.name+": the nonce", next.Nonce, "new")
	}
}

// Which note a tick writes (P34).
func TestRaftNoteWritten(t *testing.T) {
	none, positive, negative := arbiter.RaftNote{}, noteOf(idA, v36), noteOf(idA, 0)
	nothing := func(*State) {}
	running := func(s *State) { s.Obs.Running = true }
	wasRight := func(s *State) { s.RaftPast = PastRight }
	for _, c := range []struct {
		name  string
		phase Phase
		old   arbiter.RaftNote
		found RaftCheck
		edit  func(*State)
		want  arbiter.RaftNote
	}{
		{"the first one", Following, none, RaftAgrees, nothing, positive},
		{"it is there", Following, positive, RaftAgrees, nothing, none},
		{"not checked", Following, none, RaftUnchecked, nothing, none},
		{"before a repair", Following, none, RaftNextDiffers, running, none},
		{"a stale file beside a running etcd", Following, positive, RaftNextDiffers, running, none},
		{"a stale file that an unseen etcd may have loaded", Leaderless, positive, RaftNextDiffers,
			nothing, negative},
		{"a stale file of a proven etcd", Leaderless, positive, RaftNextDiffers, wasRight, none},
		{"repaired before the note was written", Leaderless, positive, RaftAgrees,
			func(s *State) { s.RaftPast = PastWrong }, negative},
		{"an upgrade that a new agent finds", Leaderless, noteOf(idA, v35), RaftAgrees, nothing, none},
		{"no yes to renew", Leaderless, negative, RaftAgrees, wasRight, none},
		{"3.7 is installed, and 3.6 runs", Following, none, RaftAgrees, func(s *State) {
			s.Obs.Version = v37
			s.Obs.RunningVersion = v36
		}, positive},
		{"after a restart, without a leader", Leaderless, negative, RaftAgrees, nothing, none},
		{"after a restart, with a leader", Leading, negative, RaftAgrees, nothing, positive},
		{"an upgrade needs no proof", Leaderless, noteOf(idA, v35), RaftUnchecked, wasRight, positive},
		{"no version", Following, positive, RaftAgrees, func(s *State) { s.Obs.Version = 0 }, none},
		{"no member ID", Following, none, RaftAgrees, func(s *State) { s.Obs.Member = 0 }, none},
		{"other voters", Following, positive, RaftDiffers, nothing, negative},
		{"other voters, no note so far", Following, none, RaftDiffers, nothing, negative},
		{"other voters, noted", Following, negative, RaftDiffers, nothing, none},
		{"beyond repair", Leaderless, positive, RaftBeyondRepair, nothing, negative},
		{"unsafe flags", Following, positive, RaftAgrees,
			func(s *State) { s.Obs.Unsafe = true }, negative},
		{"a third voter has no place", Following, none, RaftAgrees, threeVoters, none},
		{"one of three withdraws its note", Following, positive, RaftDiffers, threeVoters, negative},
		{"a survivor", Alone, positive, RaftDiffers, nothing, none},
		{"a loser", Lost, positive, RaftDiffers, nothing, none},
		{"fenced", Fenced, positive, RaftDiffers, nothing, none},
		{"no record", Following, positive, RaftDiffers,
			func(s *State) { s.RecStatus = Unavailable }, none},
	} {
		s := representative(c.phase)
		s.Rec.Raft = notes{noteOf(idB, v36), c.old}
		s.RaftPast = PastUnseen
		s.Obs.Raft = c.found
		c.edit(&s)
		next, acts := Step(s, Event{Kind: Tick, Obs: s.Obs, Stamp: Stamp{Nonce: "new"}})
		want := notes{noteOf(idB, v36), c.want}
		same(t, c.name+": written", next.Purpose == ForRaftNote, c.want != none)
		if c.want != none {
			same(t, c.name, asked(acts, Swap).Record.Raft, want)
		}
	}
}

func threeVoters(s *State) { s.Obs.Voters.Count = 3 }

// When the files are repaired, and when etcd is restarted (P33).
func TestRaftKeptRight(t *testing.T) {
	repair := Action{Kind: RepairRaft, For: ToChangeData}
	restart := Action{Kind: Restart, For: ToRestartRaft, Repair: true}
	nothing := func(*State) {}
	vouched := func(s *State) { s.Rec.Raft[0] = noteOf(idA, v36) }
	for _, c := range []struct {
		name  string
		phase Phase
		found RaftCheck
		edit  func(*State)
		want  Action
	}{
		{"the files", Following, RaftNextDiffers, nothing, repair},
		{"the files of an unsupported etcd", Following, RaftNextDiffers,
			func(s *State) { s.Obs.Unsupported = true }, Action{}},
		{"the running etcd", Following, RaftDiffers, nothing, restart},
		{"a survivor's", Alone, RaftDiffers, vouched, restart},
		{"the note comes first", Following, RaftDiffers, vouched, Action{}},
		{"the store takes no note", Following, RaftDiffers,
			func(s *State) { vouched(s); s.SwapWhy = WriteFailed }, Action{}},
		{"the store is away", Following, RaftDiffers,
			func(s *State) { vouched(s); s.RecStatus = Unavailable }, Action{}},
		{"there is no record", Following, RaftDiffers,
			func(s *State) { vouched(s); s.RecStatus = Absent }, restart},
		{"a record that was rolled back takes no note", Following, RaftDiffers,
			func(s *State) { vouched(s); s.HighestGeneration++ }, restart},
		{"in a partition the note comes first", Leaderless, RaftDiffers, vouched, Action{}},
		{"in a partition, the store takes no note", Leaderless, RaftDiffers,
			func(s *State) { vouched(s); s.SwapWhy = WriteFailed }, restart},
		{"in a partition, the store is away", Leaderless, RaftDiffers,
			func(s *State) { vouched(s); s.RecStatus = Unavailable }, restart},
		{"just restarted", Following, RaftDiffers, func(s *State) { s.RestartWait = 2 }, Action{}},
		{"paused", Following, RaftDiffers, func(s *State) { s.Rec.Pause = true }, Action{}},
		{"unsafe flags", Following, RaftDiffers, func(s *State) { s.Obs.Unsafe = true }, Action{}},
		{"fenced", Fenced, RaftDiffers, nothing, Action{}},
		{"beyond repair", Following, RaftBeyondRepair, nothing, Action{}},
		{"all is well", Following, RaftAgrees, nothing, Action{}},
	} {
		s := representative(c.phase)
		s.Rec.Raft = notes{noteOf(idA, 0), noteOf(idB, v36)}
		s.Obs.Raft = c.found
		c.edit(&s)
		_, acts := Step(s, Event{Kind: Tick, Obs: s.Obs})
		got := asked(acts, Restart)
		if got.Kind == NoAction {
			got = asked(acts, RepairRaft)
		}
		if got != c.want {
			t.Errorf("%s: %s to %q, repair %v", c.name, got.Kind, got.For, got.Repair)
		}
	}
}

// The locks are given back in any case, and with a repair where the data may be changed.
func TestReleaseRepairs(t *testing.T) {
	for _, unsupported := range []bool{false, true} {
		s := representative(Releasing)
		s.SiteAction = Release
		s.Obs.Unsupported = unsupported
		_, acts := Step(s, Event{Kind: Released, Outcome: Failed})
		same(t, "the release", asked(acts, Release), Action{Kind: Release, Repair: !unsupported})
	}
}

func TestSurvivorWithoutALeaderWritesNoRaftNote(t *testing.T) {
	base := representative(Alone)
	base.RaftPast = PastWrong
	base.Obs.Voters = Voters{Count: 2, IDs: [2]uint64{idA, idC}}
	vary(t, base, asking((*machine).noteRaft), []variant[bool]{
		{"it has another voter again", unchanged, true},
		{"its list is from before it lost its leader", func(s *State) { s.Obs.Etcd = EtcdNoLeader }, false},
	})
}
