package failover

// Timers count ticks. They decide when to act and never whether an action is allowed, so the table
// of refusals cannot see them (P20). Those that count up stop at the highest value that matters, so
// that the number of states is finite. A new timer must be added to convertTimers.
type Timers struct {
	// NoLeader is how long etcd has been up without a leader. It stands still while etcd is down or
	// cannot be seen, and a leader resets it. With PeerLost it decides when a claim is due.
	NoLeader uint32
	// PeerLost is how long etcd has been up since the last contact with the other member. Both agents
	// lose contact at about the same moment, so claim-after counts from there. While an order (a
	// pending forced claim) waits for this member, it also counts when etcd is down (P18).
	PeerLost uint32
	// DownTicks is how long no etcd process has run since etcd last answered. At Params.GiveBackAfter
	// a survivor gives its unconfirmed claim back (P21).
	DownTicks uint32
	// SectionTicks is how long this critical section has kept etcd down in Deciding and Claiming. It
	// limits the retries of calls to the arbiter to Params.RetryFor (P7).
	SectionTicks uint32

	// BothArmed is how long this member has led with both agents armed (P32).
	BothArmed uint32

	// The ages count up from an event, and make periodic work due.
	RecordAge uint32 // since the last attempt to read the record ended
	ListAge   uint32 // since the last attempt to read the survivor's member list ended
	NoteAge   uint32 // since the last periodic write of the record
	TokenAge  uint32 // since this member took its role, or last began to write the token
	// LossAge counts from the addition of a learner, for its hold-down (F35), and again from the end
	// of its rejoin. At HoldWindow earlier losses are forgotten.
	LossAge uint32

	Backoffs
}

// Backoffs count down. The action that each one names waits until it is zero.
type Backoffs struct {
	// LocalRetryBackoff delays the next action PrereadWAL after one that failed. It also delays the
	// next attempt at an order or at giving a claim back, because unlike StopWait it counts while etcd
	// is down.
	LocalRetryBackoff uint32
	// StopWait delays the next claim of an outage, however the last one ended. It counts only while
	// etcd is up, so that etcd really gets that time to find a leader (P7).
	StopWait uint32
	// RestartWait delays the next restart for Raft's voters after one, in case that it did not help.
	RestartWait uint32
	// JoinWait delays the next step of a rejoin after one that failed. Each of them costs the survivor
	// a membership change, or a hash of its database. It also gives the member list time to show an
	// update of this member's peer URLs (P28).
	JoinWait uint32
	// EtcdWriteBackoff delays the next token write after one that failed. The steps of a drain and the
	// check for a copy of a disk, which also go through the local etcd, share it.
	EtcdWriteBackoff uint32
	// SwapWait delays the next swap after one that failed or did not show, and after a claim that
	// needs nothing but the swap. A claim that an append follows has StopWait in its place.
	SwapWait uint32
}

func (b *Backoffs) all() [6]*uint32 {
	return [...]*uint32{&b.LocalRetryBackoff, &b.StopWait, &b.RestartWait, &b.JoinWait,
		&b.EtcdWriteBackoff, &b.SwapWait}
}

// advanceTimers stores the tick's observation and moves every timer on. All of them saturate, so
// that the number of states is finite.
func (m *machine) advanceTimers() {
	s, o := &m.s, m.e.Obs
	n := max(m.e.Ticks, 1)
	up := func(counter, limit uint32) uint32 { return min(counter+min(n, limit), limit) }
	p := s.P
	if s.Phase == Leading && o.Etcd == EtcdHasLeader && o.Term != s.Obs.Term {
		s.NoteAge = p.ConfirmInterval // an election, however short, needs a new commit mark (P15)
	}
	s.Flapping = s.Flapping.after(&s.Obs, &o, n, p)
	if o.StartID != s.Obs.StartID {
		s.WALCheck = DataUnchecked // another etcd may have another log to work through
	}
	before := s.Obs
	s.Obs = o
	s.followStart(&before)
	s.RaftPast = s.RaftPast.after(&o)
	switch {
	case o.Contact:
		s.PeerLost = 0
	case o.Etcd != EtcdUnreachable || m.hasOrder(): // an order needs no running etcd (P18)
		s.PeerLost = up(s.PeerLost, p.ClaimAfter+p.longestHeadStart(&o)+p.handicap(&o))
	}
	switch {
	case s.HasQuorum():
		s.NoLeader = 0
		s.PeerGone = false
		s.WasLeader = o.Leader == o.Member
		if !s.flaps() { // a large WAL is not read within one short outage
			s.WALCheck = DataUnchecked
		}
		s.TokenStale = s.TokenStale || o.Voters.Count > 2
	case s.LacksQuorum():
		s.NoLeader = up(s.NoLeader, p.longestWait(&o))
	case o.Etcd == EtcdUnobservable:
		if o.Contact {
			s.NoLeader = 0 // the pair may have a leader
		}
	}
	if s.HasQuorum() && !o.Learner { // a learner keeps naming a dead leader
		s.PeerLost = min(s.PeerLost, 4*p.ElectionTimeout) // a leader without contact steps down by then
	}
	if !o.PeerReachable {
		polled := s.Phase != Starting || s.LacksQuorum()
		s.PeerGone = polled && !s.HasQuorum()
	}
	if o.TokenRead {
		s.Tok = o.Token
		s.TokenKnown = true
	}
	switch { // the process of a large database runs for minutes before it answers
	case o.Etcd != EtcdUnreachable:
		s.DownTicks = 0
	case !o.Running:
		s.DownTicks = up(s.DownTicks, p.GiveBackAfter)
	}
	if s.CallsArbiter() {
		s.SectionTicks = up(s.SectionTicks, p.RetryFor)
	}
	s.RecordAge = up(s.RecordAge, max(p.RecordIdle, p.RecordBusy))
	s.ListAge = up(s.ListAge, p.ListInterval)
	s.NoteAge = up(s.NoteAge, p.ConfirmInterval)
	s.TokenAge = up(s.TokenAge, max(2*p.TokenRenewAfter, p.ListInterval))
	s.LossAge = up(s.LossAge, p.HoldWindow)
	isUp := o.Etcd == EtcdNoLeader || o.Etcd == EtcdHasLeader
	for _, wait := range s.Backoffs.all() {
		if isUp || wait != &s.StopWait {
			*wait -= min(n, *wait)
		}
	}
}
