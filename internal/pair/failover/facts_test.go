package failover

import (
	"testing"

	"twok/arbiter"
)

// A cluster that was founded at a site of the pair has another ID, and the record still concerns it
// (P23).
func TestRecordIsForeign(t *testing.T) {
	for name, c := range map[string]struct {
		obs  Obs
		want bool
	}{
		"the pair's cluster":            {Obs{Cluster: clusterID}, false},
		"a cluster that is not known":   {Obs{}, false},
		"another cluster":               {Obs{Cluster: 99, LocalPeerURL: url(idA)}, true},
		"founded at a site of the pair": {Obs{Cluster: 99, LocalPeerURL: url(idA), Founded: true}, false},
		"founded elsewhere":             {Obs{Cluster: 99, LocalPeerURL: url(idC), Founded: true}, true},
	} {
		v := View{Rec: baseRecord(), Obs: c.obs}
		v.Rec.Peers = url(idA) + " " + url(idB)
		same(t, name, v.RecordIsForeign(), c.want)
	}
}

// The store may have forgotten the claim by which a member leads alone. Only an entry that the pair
// has committed behind that claim's log end rules that out.
func TestLoneLeaderWhoseClaimIsNotInTheRecord(t *testing.T) {
	for mark, want := range map[uint64]Reason{99: None, 100: None, 101: AloneUnclaimed} {
		s := representative(Alone)
		s.Rec = Mark(baseRecord(), mark, Stamp{})
		s.Rec.Survivor.ID = idB
		s.HighestGeneration = s.Rec.Generation
		same(t, "a claim at the index 100", s.facts().refusal(ToServeAlone), want)
	}
}

// A site takes the ID of a learner that a person has added only if it has no data, is set to join,
// and no etcd has run under that ID.
func TestInvitation(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(v *View)
		want bool
	}{
		"a learner waits":       {func(*View) {}, true},
		"it has the lowest ID":  {func(v *View) { v.List.Leftover = 1 }, true},
		"there is no learner":   {func(v *View) { v.List.Leftover = 0 }, false},
		"the learner has run":   {func(v *View) { v.List.Unstarted = false }, false},
		"the site has data":     {func(v *View) { v.Obs.Blank = false }, false},
		"it is not set to join": {func(v *View) { v.Obs.JoinsExisting = false }, false},
	} {
		v := edited(invitedSite(), c.edit)
		same(t, name, v.invited(), c.want)
	}
}

func invitedSite() View {
	v := View{Obs: Obs{Blank: true, JoinsExisting: true, Version: v36}, List: joinable(), RecStatus: Readable}
	v.List.Leftover, v.List.Unstarted = idC, true
	return v
}

// An invited site needs no confirmed survivor, unless a claim is open (P10).
func TestInvitedSiteWaitsForAnOpenClaim(t *testing.T) {
	claimed := Claim(baseRecord(), Data{Member: idB}, "", Stamp{})
	for name, c := range map[string]struct {
		rec  arbiter.Record
		want Reason
	}{
		"nobody has ever claimed": {Create("rec", clusterID, Stamp{}), None},
		"whole since the claim":   {NoteWhole(claimed, idA, idB, 9, Stamp{}), None},
		"the claim is open":       {claimed, NotConfirmed},
	} {
		s := State{View: invitedSite()}
		s.Rec = c.rec
		same(t, name, s.facts().refusal(ToRejoin), c.want)
	}
}

// That the other member serves is a trouble only while this one cannot write (P34).
func TestPeerServesOnlyInAnOutage(t *testing.T) {
	for etcd, want := range map[EtcdState]bool{EtcdNoLeader: true, EtcdHasLeader: false} {
		v := View{Obs: Obs{Etcd: etcd, PeerReachable: true}, List: List{Self: ListedVoter}}
		same(t, "the other member serves alone", v.peerServes(), want)
	}
}

// Without data, only a readable token of the record's generation says whom a claim would remove.
func TestPeerOfAClaim(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(s *State)
		want uint64
	}{
		"the token's other member": {func(*State) {}, idB},
		"a garbled token":          {func(s *State) { s.Tok.Bad = true }, 0},
		"a token that is unknown":  {func(s *State) { s.TokenKnown = false }, 0},
		"an older token":           {func(s *State) { s.Tok.Generation-- }, 0},
		"the data come first":      {func(s *State) { s.Data = Data{Member: idA, Confs: Confs{Other: idC}} }, idC},
	} {
		s := edited(representative(Leaderless), c.edit)
		same(t, name, s.facts().Peer, c.want)
	}
}

func TestMarkCountsOnlyInItsGeneration(t *testing.T) {
	rec := baseRecord()
	same(t, "in its generation", markOf(&rec), 90)
	rec.Generation++
	same(t, "in the next one", markOf(&rec), 0)
}
