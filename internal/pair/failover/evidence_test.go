package failover

import (
	"testing"

	"twok/internal/etcd/membership"
)

// same fails the test unless got is want.
func same[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}

// Changes up to the applied index are the past. Later ones make the end-of-log configurations.
func TestSurvey(t *testing.T) {
	m := Membership{Site: []string{"a"}, Applied: pairOf(idA, idB), Changes: []PlacedChange{
		{ConfChange{Kind: ChangeAddLearner, ID: idA}, 3, 2},
		{ConfChange{Kind: ChangeUpdate, ID: idA}, 4, 2},
		{ConfChange{Kind: ChangePromote, ID: idA}, 5, 2},
		{ConfChange{Kind: ChangeAdd, ID: idC}, 6, 2},
	}}
	read := Data{Member: idA, Applied: 5, TokenIndex: 1, Token: Token{EntryTerm: 2}}
	d := Survey(read, m)
	same(t, "the past", d.Past, Past{Newest: [maxPast]Change{{Index: 5, Term: 2, ID: idA}}})
	same(t, "other voters at the end of the log", d.Confs.MaxOthers, 2)
	same(t, "the vote may not count", d.VoteMayNotCount, true)
	same(t, "the own URLs are unknown", d.OwnURLsUnknown, false)
	same(t, "the term of the token's entry", d.Token.EntryTerm, 2)

	read.TokenIndex, m.Site = 0, nil
	d = Survey(read, m)
	same(t, "the own URLs are unknown", d.OwnURLsUnknown, true)
	same(t, "the term of an entry that has left the log", d.Token.EntryTerm, 0)
}

func TestTailWrote(t *testing.T) {
	var tail Tail
	tail.AddWrite("rec", 3)
	tail.AddWrite("rec", 2)
	same(t, "one record", tail, Tail{Writes: true, RecordID: "rec", Generation: 3})
	tail.AddWrite("other", 1)
	tail.AddWrite("other", 4)
	same(t, "two records", tail, Tail{Writes: true, Bad: true, RecordID: "other", Generation: 4})
}

// The order of a member list does not matter, and only a pair has an other voter.
func TestVotersOf(t *testing.T) {
	for _, ids := range [][]uint64{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {2, 3, 1}, {3, 1, 2}, {3, 2, 1}} {
		three := membership.VotersOf(pairOf(ids...))
		same(t, "three voters", three, Voters{Count: 3, IDs: [2]uint64{1, 2}})
		same(t, "the other one of three", three.Other(1), 0)
		pair := membership.VotersOf(pairOf(ids[:2]...))
		same(t, "the other one of a pair", pair.Other(ids[0]), ids[1])
		same(t, "the other one for a stranger", pair.Other(ids[2]), 0)
	}
}

// A site finds itself in the survivor's list by its ID, or by its peer URLs if its disk is empty.
func TestListOf(t *testing.T) {
	for _, c := range []struct {
		name    string
		self    uint64
		learner bool
		url     string
		want    List
	}{
		{"itself, a voter", idC, false, "there", List{Self: ListedVoter}},
		{"itself, a learner", idC, true, "here", List{Self: ListedLearner}},
		{"another voter at its URL", idA, false, "here", List{}},
		{"another learner at its URL", idA, true, "here", List{Leftover: idC, Unstarted: true}},
		{"a learner elsewhere", idA, true, "there", List{Stranger: idC}},
		{"no ID, a voter at its URL", 0, false, "here", List{Self: ListedVoter}},
		{"no ID, a learner at its URL", 0, true, "here", List{Leftover: idC, Unstarted: true}},
		{"no ID, a voter elsewhere", 0, false, "there", List{}},
	} {
		ms := append(pairOf(idB), ConfMember{ID: idC, Learner: c.learner, PeerURLs: []string{c.url}})
		c.want.OK, c.want.Voters = true, membership.VotersOf(ms)
		same(t, c.name, membership.ListOf(ms, c.self, []string{"here"}), c.want)
	}
}

// An observation drops what a new answer of etcd has made stale, and keeps the rest.
func TestObservation(t *testing.T) {
	before := obsOf(EtcdHasLeader)
	before.Learner, before.Alarm, before.Unsafe, before.PeerVersion = true, true, true, v37
	before.Unsupported = true
	step := func(name string, do, want func(o *Obs)) {
		t.Helper()
		same(t, name, edited(before, do), edited(before, want))
	}
	step("no leader", func(o *Obs) { o.SetStatus(idA, clusterID, 0) },
		func(o *Obs) { o.Etcd, o.Leader = EtcdNoLeader, 0 })
	step("another member answers", func(o *Obs) { o.SetStatus(idC, 99, idA) },
		func(o *Obs) { o.Member, o.Cluster, o.Voters, o.TokenRead = idC, 99, Voters{}, false })
	step("silent", func(o *Obs) { o.SetSilent(EtcdUnreachable) }, func(o *Obs) {
		o.Etcd, o.Leader, o.Learner, o.Alarm, o.Voters = EtcdUnreachable, 0, false, false, Voters{}
	})
	step("not in its own list", func(o *Obs) { same(t, "listed", o.SetMembers(pairOf(idB)), false) },
		func(o *Obs) { o.Learner, o.Voters = false, Voters{} })
	learner := []ConfMember{{ID: idB}, {ID: idA, Learner: true}}
	step("a learner", func(o *Obs) { same(t, "listed", o.SetMembers(learner), true) },
		func(o *Obs) { o.Voters = membership.VotersOf(learner) })
	step("a token", func(o *Obs) { o.SetToken(Token{Present: true, EntryTerm: 5}) },
		func(o *Obs) { o.Token = Token{Present: true} })
	same(t, "a new ID", before.WithNewID(idC, 99), Obs{Etcd: EtcdUnreachable, Member: idC, Cluster: 99,
		Version: v36, PeerID: idB, PeerVersion: v37, PeerReachable: true, Unsafe: true, Unsupported: true})
}

// A member needs nobody when the change that leaves it the only voter is committed.
func TestNeedsNobody(t *testing.T) {
	removeB := ConfChange{Kind: ChangeRemove, ID: idB}
	addC := ConfChange{Kind: ChangeAddLearner, ID: idC, PeerURLs: []string{"c"}}
	promoteC := ConfChange{Kind: ChangePromote, ID: idC}
	removeC := ConfChange{Kind: ChangeRemove, ID: idC}
	for name, c := range map[string]struct {
		changes   []ConfChange
		committed uint64
		want      bool
	}{
		"the removal is committed":            {[]ConfChange{removeB}, 1, true},
		"it is not":                           {[]ConfChange{removeB}, 0, false},
		"a learner comes and goes after it":   {[]ConfChange{removeB, addC, removeC}, 1, true},
		"that learner has become a voter too": {[]ConfChange{removeB, addC, promoteC, removeC}, 3, false},
	} {
		m := Membership{Site: []string{"a"}, Applied: pairOf(idA, idB)}
		for i, change := range c.changes {
			m.Changes = append(m.Changes, PlacedChange{change, uint64(i + 1), 2})
		}
		same(t, name, Survey(Data{Member: idA, Commit: c.committed}, m).NeedsNobody, c.want)
	}
	applied := Membership{Site: []string{"a"}, Applied: pairOf(idA, idB)[:1],
		Changes: []PlacedChange{{removeB, 1, 2}}}
	same(t, "only the database has the removal as committed",
		Survey(Data{Member: idA, Applied: 1}, applied).NeedsNobody, false)
}

func TestNeedsNobodyDespiteUnappliedChanges(t *testing.T) {
	for name, c := range map[string]struct {
		change    ConfChange
		committed uint64
		want      bool
	}{
		"new URLs":                           {ConfChange{Kind: ChangeUpdate, ID: idA}, 0, true},
		"the removal of an applied learner":  {ConfChange{Kind: ChangeRemove, ID: idC}, 0, true},
		"a change that twok cannot classify": {ConfChange{Kind: ChangeUnknown}, 1, false},
	} {
		m := Membership{Applied: append(pairOf(idA), ConfMember{ID: idC, Learner: true}),
			Changes: []PlacedChange{{c.change, 1, 2}}}
		same(t, name, Survey(Data{Member: idA, Commit: c.committed}, m).NeedsNobody, c.want)
	}
}

// Only a learner that has none but former URLs of the site is a leftover for that reason (P28).
func TestListOfAfterANewAddress(t *testing.T) {
	for name, c := range map[string]struct {
		member ConfMember
		want   List
	}{
		"a learner":           {ConfMember{Learner: true, PeerURLs: []string{"old"}}, List{Leftover: idC}},
		"a voter":             {ConfMember{PeerURLs: []string{"old"}}, List{Self: ListedVoter}},
		"a learner with both": {ConfMember{Learner: true, PeerURLs: []string{"old", "new"}}, List{Self: ListedLearner}},
	} {
		c.member.ID = idC
		ms := append(pairOf(idB), c.member)
		c.want.OK, c.want.Voters = true, membership.VotersOf(ms)
		same(t, name, membership.ListOf(ms, idC, []string{"new"}, "old"), c.want)
	}
}
