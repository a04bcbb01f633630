package failover

import (
	"cmp"

	"twok/arbiter"
)

// Whether a member is armed is the answer of the code that decides its claim, asked early (P35).

// Whole says whether this agent sees a pair with a leader whose token matches the record: the state
// in which nothing is left to do.
func (s *State) Whole() bool {
	return s.Phase.InPair() && s.Lacks == None
}

// Armed says whether this member could claim now if its leader went away; if not, why.
func (s *State) Armed() (bool, Reason) {
	if !s.Phase.InPair() {
		return false, s.Why
	}
	why := s.whyNotArmed()
	return why == None, why
}

// whyNotArmed is Armed for a member of a pair with a leader.
func (s *State) whyNotArmed() Reason {
	return cmp.Or(s.Lacks, s.facts().refusal(ToStopForClaim), s.Obs.Ineligible)
}

// whyNotWhole returns what a pair with a leader lacks, or None. It needs no file, so that a leader
// whose own data allow no claim still writes the token and the notes for the other member.
func (m *machine) whyNotWhole() Reason {
	// The token comes before ToClaim, so that a pause does not hide a missing one.
	why := cmp.Or(m.refusal(ToBeArmed), m.s.whyTokenDue(), m.refusal(ToClaim))
	if why == None && m.s.TokenStale && m.s.Phase == Leading { // only the leader can renew it
		return TokenLate
	}
	return why
}

// whyTokenDue applies the tests of a claim to the token and the voters that etcd shows (P4, P14).
func (v *View) whyTokenDue() Reason {
	o := &v.Obs
	switch {
	case o.Voters.Count != 2:
		return ThirdVoter
	case !v.TokenKnown:
		return TokenMissing
	}
	shown := Data{Member: o.Member, Cluster: o.Cluster, Token: v.Tok, Confs: Confs{Applied: o.Voters}}
	why := cmp.Or(tokenOfRecord(&v.Rec, &v.Tok), tokenNamesPair(&v.Rec, &shown))
	if v.relation().isOlder() {
		return TokenPending // also after a claim that was given back, when the older token counts
	}
	return why
}

// Rehearse returns why Eligible would refuse a claim on these data, or None. They were read after
// the record, beside an etcd that has shown o before.
func Rehearse(rec arbiter.Record, d Data, o *Obs) Reason {
	if d.Problem == None && !d.shows(o) {
		return DataUnchecked
	}
	// The table says when a pause ends. A survivor could also claim by its name, but its token has to
	// hold for the other member too.
	rec.Pause = false
	rec.Survivor = arbiter.Member{}
	_, why := Eligible(rec, d, 0)
	return why
}

// shows says whether the database has the voters and the token of o. It gets them a moment later.
func (d *Data) shows(o *Obs) bool {
	voters := &d.Confs.Applied
	sameVoters := voters.Count == o.Voters.Count && voters.IDs == o.Voters.IDs
	return sameVoters && d.Token.WithoutTerms() == o.Token.WithoutTerms()
}

// WithoutTerms is the part of a token that its renewal leaves as it is.
func (t Token) WithoutTerms() Token {
	t.Term = 0
	t.EntryTerm = 0
	return t
}

// curedByRenewal says whether a new entry of the same token ends this refusal of a claim (P5, P14).
func (r Reason) curedByRenewal() bool {
	return r == TokenLate || r == ThirdVoterSince || r == LogCompacted
}
