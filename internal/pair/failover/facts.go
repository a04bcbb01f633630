package failover

import (
	"slices"
)

// This file has the conditions that the table of refusals and the steps share.

// RecordKnown says whether any read of the record has succeeded.
func (v *View) RecordKnown() bool { return v.Rec.ID != "" }

// namesOther says whether the record names a survivor that is not this member.
func (v *View) namesOther() bool { return namesOtherThan(&v.Rec, v.Obs.Member) }

// foreign says whether this member's data are known to be of another cluster than the record.
func (v *View) foreign() bool { return v.Obs.Cluster != 0 && v.Rec.ClusterID != v.Obs.Cluster }

// RecordIsForeign says whether the record concerns this member in no way. A new cluster in the
// place of a member is the exception (P23).
func (v *View) RecordIsForeign() bool { return v.foreign() && !v.founded() }

// otherGeneration says whether this member's token is known to be of another generation than the
// record.
func (c facts) otherGeneration() bool {
	return c.TokenKnown && (c.Tok.Generation < c.Rec.Era() || c.Tok.Generation > c.Rec.Generation)
}

// unclaimed says whether a lone leader became alone without a claim. Either the record names
// nobody. Or it names another member, but this member holds the token of that very generation, so
// nobody has claimed since the pair was whole. The other member's log then holds its own removal,
// and it cannot claim.
func (c facts) unclaimed() bool {
	wasWhole := c.relation() == current
	return c.Rec.Survivor.ID == 0 || c.namesOther() && wasWhole && !c.mayHaveClaimed()
}

// mayHaveClaimed says whether this member may be alone by a later claim than the record shows. It
// is not if the pair has committed an entry behind the log end of that claim, because the claim's
// append would have ended the pair there.
func (c facts) mayHaveClaimed() bool {
	own, rec := &c.LastClaim, &c.Rec
	pairWentOn := markOf(rec) > own.End.Index
	return own.RecordID == rec.ID && own.Generation > rec.Generation && !pairWentOn
}

// removedByHand says whether a member that the survivor's list lacks was removed by no claim: the
// record names nobody or itself, or the pair was whole with it in this generation.
func (c facts) removedByHand() bool {
	rec := &c.Rec
	byNote := isWhole(rec) && slices.Contains(rec.WholeMembers[:], c.Self)
	return !namesOtherThan(rec, c.Self) || byNote || c.relation() == current
}

// invited says whether a site without data finds a learner that waits for it, as kubeadm join adds
// one. The site takes that ID, because whoever added the learner will promote it.
func (v *View) invited() bool {
	return v.Obs.Blank && v.Obs.JoinsExisting && v.List.Leftover != 0 && v.List.Unstarted
}

// addedByHand says whether the site is invited while no claim is open. A person then changes the
// members, and there is no survivor for the record to name.
func (c facts) addedByHand() bool {
	return c.invited() && (c.Rec.Survivor.ID == 0 || isWhole(&c.Rec))
}

// peerServes says whether the other member has a quorum, although this voter seems to have none.
func (v *View) peerServes() bool {
	return v.Obs.isOutage() && v.Obs.PeerReachable && v.List.Self == ListedVoter
}
