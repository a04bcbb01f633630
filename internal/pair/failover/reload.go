package failover

import "twok/arbiter"

// Reload is a change of the settings of an agent that keeps running (P29).
type Reload struct {
	Params Params
	// OldTick and NewTick are the length of a tick before and after, in any one unit. The timers
	// count ticks, so they have to be converted.
	OldTick, NewTick uint64
	NewArbiter       bool // the record is in another place now
	NewMode          bool // the agent begins or ceases to carry out what the core decides
	// It has carried that out so far, so a fence without locks is one that has failed.
	Enforced bool
}

// Settled says whether the agent is between two operations: it neither stops etcd nor changes the
// member list. It may keep etcd down.
func (s *State) Settled() bool {
	if s.Phase.awaitsReply() {
		return false
	}
	return s.Phase == Fenced || !s.Locked && s.SiteAction != Restart
}

// MustEnforce says whether a change of the mode has to wait, because the agent keeps down an etcd
// that could lead alone. In another mode it would have to let that etcd run (P16).
func (s *State) MustEnforce(r Reload) bool {
	return r.NewMode && r.Enforced && s.Phase == Fenced && !s.mayStartFenced()
}

// mayStartFenced says whether a fenced etcd could run without harm. With --force-new-cluster any
// data lead alone (A0).
func (s *State) mayStartFenced() bool { return s.Fence.Optional && !s.Obs.Unsafe }

// MayReload says whether Reloaded may be called now.
func (s *State) MayReload(r Reload) bool {
	return s.Settled() && s.SiteAction == NoAction && s.ArbiterAction == NoAction && !s.MustEnforce(r)
}

// Reloaded returns the state with the new settings, and what to do. Every timer keeps its time, and
// an etcd that is kept down stays down, unless the settings that asked for that are gone.
func (s State) Reloaded(r Reload) (State, []Action) {
	m := machine{s: s}
	m.s.P = r.Params
	m.s.convertTimers(r.OldTick, r.NewTick)
	if r.NewArbiter {
		m.s.forgetRecord()
	}
	if r.NewMode {
		m.s.forgetAttempts()
	}
	unwanted := r.NewMode || s.Fence.Why == StoppedOnLoss && s.P.StopOnLoss && !r.Params.StopOnLoss
	switch {
	case s.Phase != Fenced || !unwanted:
	case s.Locked && s.mayStartFenced():
		m.allowStart(Action{})
	case r.NewMode: // it never got the locks, as is so for an agent that observes
		m.s.CriticalSection = CriticalSection{}
		m.enter(Starting, None)
	}
	return m.s, m.out
}

func (s *State) convertTimers(from, to uint64) {
	backoffs := s.Backoffs.all()
	for _, ticks := range append(backoffs[:],
		&s.NoLeader, &s.PeerLost, &s.DownTicks, &s.SectionTicks, &s.BothArmed,
		&s.RecordAge, &s.ListAge, &s.NoteAge, &s.TokenAge, &s.LossAge, &s.Downtime,
	) {
		*ticks = uint32((uint64(*ticks)*from + to/2) / to)
	}
}

// forgetRecord drops what the old arbiter has said, and has the new one read at the next tick. A
// version of one store must never be the condition of a swap in another.
func (s *State) forgetRecord() {
	s.Rec = arbiter.Record{}
	s.RecordVersion = arbiter.Absent
	s.RecStatus = Unread
	s.RecordAge = max(s.P.RecordIdle, s.P.RecordBusy)
	s.HighestGeneration = 0
	s.StopVer = arbiter.Absent
	s.Unverified = NoReply
	s.SwapWait = 0
	s.SwapWhy = None
}

// forgetAttempts ends the pauses after failed actions. In the mode observe every action fails, and
// a claim would wait for minutes after the change to enforce.
func (s *State) forgetAttempts() {
	s.StopLimits = StopLimits{}
	s.Backoffs = Backoffs{}
	s.SwapWhy = None
}
