package failover

import (
	"fmt"
	"testing"
)

func byID(ms ...ConfMember) map[uint64]ConfMember {
	members := map[uint64]ConfMember{}
	for _, m := range ms {
		members[m.ID] = m
	}
	return members
}

// A change is uncertain if etcd's answer to it depends on an earlier one that is.
func TestUncertaintySpreads(t *testing.T) {
	at := []string{url(idC)}
	add := ConfChange{Kind: ChangeAdd, ID: idC, PeerURLs: at}
	addLearner := ConfChange{Kind: ChangeAddLearner, ID: idC, PeerURLs: at}
	update := ConfChange{Kind: ChangeUpdate, ID: idC, PeerURLs: at}
	certain := ConfMember{ID: idC, PeerURLs: at}
	uncertain := ConfMember{ID: idC, PeerURLs: at, Uncertain: true}
	for _, c := range []struct {
		name    string
		members map[uint64]ConfMember
		gone    map[uint64]bool
		change  ConfChange
		want    ConfMember
	}{
		{"beside a certain member", byID(ConfMember{ID: idB}), nil, add, certain},
		{"beside an uncertain one", byID(ConfMember{ID: idB, Uncertain: true}), nil, add, uncertain},
		{"at a URL that another one may have",
			byID(ConfMember{ID: idB, PeerURLs: at, URLsUncertain: true}), nil, add, uncertain},
		{"after a removal that may have been rejected",
			byID(), map[uint64]bool{idC: false}, add, uncertain},
		{"again, as a voter",
			byID(ConfMember{ID: idC, Learner: true, Uncertain: true}), nil, add, uncertain},
		{"again, as a learner that may be a voter", byID(uncertain), nil, addLearner, uncertain},
		{"new URLs beside an uncertain member",
			byID(ConfMember{ID: idB, Uncertain: true}, ConfMember{ID: idC}), nil, update,
			ConfMember{ID: idC, PeerURLs: at, URLsUncertain: true}},
	} {
		same(t, c.name, accept(c.members, c.gone, c.change), true)
		same(t, c.name, fmt.Sprintf("%+v", c.members[idC]), fmt.Sprintf("%+v", c.want))
	}
}

// Nothing relies on the vote of a member whose addition etcd may have rejected.
func TestUncertainVoter(t *testing.T) {
	var c Confs
	c.add(idA, byID(ConfMember{ID: idA, Uncertain: true}), map[uint64]bool{})
	same(t, "this member is alone", c.Alone, false)
	same(t, "it may be a learner", c.Learner, true)

	c = Confs{}
	c.add(idA, byID(ConfMember{ID: idA}, ConfMember{ID: idB, Uncertain: true}), map[uint64]bool{})
	same(t, "this member may be alone", c.AnyAlone, true)

	c = foldSite(idA, []string{url(idA)}, pairOf(idA), nil, []ConfChange{
		{Kind: ChangeAddLearner, ID: idB}, {Kind: ChangeAddLearner, ID: idC}, {Kind: ChangePromote, ID: idC},
	})
	same(t, "only this site is known to vote", c.Only, true)
}
