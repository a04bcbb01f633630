package bump

import (
	"encoding/json"
	"fmt"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v2store"

	"twok/internal/pair/member"
	"twok/walsurgery"
)

// leaveAlone applies the membership changes of the log after an index, and those of the append.
// Whichever of them etcd would reject, the plan's owner ends as the only member. So the changes
// decide nothing but its peer URLs, and which IDs count as removed.
func leaveAlone(cluster *membership.RaftCluster, log *walsurgery.Log, applied uint64,
	plan walsurgery.Plan) error {
	self := types.ID(plan.Owner.MemberID)
	for e := range log.Changes() {
		if e.Index <= applied {
			continue
		}
		if err := applyChange(cluster, e.Change, self); err != nil {
			return fmt.Errorf("entry %d: %w", e.Index, err)
		}
	}
	for _, id := range cluster.MemberIDs() {
		if id != self {
			cluster.RemoveMember(id, membership.ApplyBoth)
		}
	}
	for _, id := range plan.Remove {
		cluster.RemoveMember(types.ID(id), membership.ApplyBoth)
	}
	if plan.Join != nil {
		urls := membership.RaftAttributes{PeerURLs: plan.Join}
		cluster.AddMember(&membership.Member{ID: self, RaftAttributes: urls}, membership.ApplyBoth)
	}
	if m := cluster.Member(self); m == nil || m.IsLearner {
		return fmt.Errorf("member %s is not a voter after the append: %w", self, member.ErrInconsistent)
	}
	return nil
}

func applyChange(cluster *membership.RaftCluster, c walsurgery.Change, self types.ID) error {
	id := types.ID(c.NodeID)
	known := cluster.IsMemberExist(id)
	if c.Type == walsurgery.RemoveNode {
		if known {
			cluster.RemoveMember(id, membership.ApplyBoth)
		}
		return nil
	}
	var change membership.ConfigChangeContext
	if err := json.Unmarshal(c.Context, &change); err != nil {
		return fmt.Errorf("%s of %s: %w", c.Type, id, err)
	}
	taken := urlTaken(cluster, &change.Member)
	switch {
	case c.Type == walsurgery.UpdateNode:
		if known && !taken {
			cluster.UpdateRaftAttributes(id, change.RaftAttributes, membership.ApplyBoth)
		}
	case change.IsPromote:
		if known {
			cluster.PromoteMember(id, membership.ApplyBoth)
		}
	case cluster.IsIDRemoved(id), known && id != self:
	case id == self:
		// Its URL may seem taken, and it may seem to be a learner already, because only etcd's flags
		// say whether an earlier learner was refused (P5).
		if !known || cluster.Member(id).IsLearner {
			cluster.AddMember(&change.Member, membership.ApplyBoth)
		}
	case !taken:
		cluster.AddMember(&change.Member, membership.ApplyBoth)
	}
	return nil
}

// urlTaken says whether another member has one of the peer URLs of m.
func urlTaken(cluster *membership.RaftCluster, m *membership.Member) bool {
	wanted := func(url string) bool { return slices.Contains(m.PeerURLs, url) }
	return slices.ContainsFunc(cluster.Members(), func(other *membership.Member) bool {
		return other.ID != m.ID && slices.ContainsFunc(other.PeerURLs, wanted)
	})
}

// v2Store is the members and the cluster version as a snapshot file has them.
func v2Store(cluster *membership.RaftCluster) ([]byte, error) {
	store := v2store.New("/0", "/1")
	cluster.Store(store)
	return store.SaveNoCopy()
}
