package member

import (
	"os"
	"slices"
	"testing"

	"twok/testing/lab"
)

// P33 relies on this: the transaction that has a promotion also has Raft's configuration after it,
// at the leader and at the learner.
func TestRecordedConfState(t *testing.T) {
	eachPair(t, func(t *testing.T, p *pair) {
		b := p.Site("b") // a leads
		lab.RemoveMember(t, p.Client("a"), p.ids["b"])
		p.Must(b.Kill())
		p.Must(os.RemoveAll(b.DataDir))
		id := lab.AddMember(t, p.Client("a"), b.AdvertisedPeerURL, true)
		b.EtcdFlags("--initial-cluster-state", "existing")
		p.Must(b.StartEtcd())
		lab.PromoteMember(t, p.Client("a"), id)
		want := slices.Sorted(slices.Values([]uint64{p.ids["a"], id}))
		for _, site := range lab.Sites {
			var db Membership
			lab.Until(t, site+"'s database has the promotion", func() bool {
				var err error
				db, err = StoredMembership(p.Site(site).DataDir)
				var voters []uint64
				for _, m := range db.Members {
					if !m.Learner {
						voters = append(voters, m.ID)
					}
				}
				slices.Sort(voters)
				return err == nil && slices.Equal(voters, want)
			})
			if !slices.Equal(db.Raft.Voters, want) || len(db.Raft.Learners) != 0 {
				t.Errorf("%s has recorded %x, want the voters %x", site, db.Raft, want)
			}
		}
	})
}
