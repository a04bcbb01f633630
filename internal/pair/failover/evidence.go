package failover

import (
	"slices"

	"twok/internal/etcd/membership"
)

// This file turns raw observations into the facts that the rules use. The agent, the tests' world,
// the simulation and the explorer all call it, so that a derived fact is the same for all of them.

// Membership is what one data directory says of the cluster's members.
type Membership struct {
	Site    []string       // this member's own peer URLs, as far as they are known
	Applied []ConfMember   // the configuration in the database
	Removed []uint64       // the IDs that the database knows as removed
	Changes []PlacedChange // every membership change in the log, applied or not, oldest first
}

// Survey completes the data of one directory. The caller fills in what can be read from it; what
// follows from its members, such as Confs and Past, is derived here.
func Survey(d Data, m Membership) Data {
	n := 0
	for n < len(m.Changes) && m.Changes[n].Index <= d.Applied {
		n++
	}
	applied := m.Changes[:n]
	var tail []ConfChange
	for _, c := range m.Changes[n:] {
		tail = append(tail, c.ConfChange)
	}
	d.Removed = uint32(len(m.Removed))
	d.OwnURLsUnknown = len(m.Site) == 0
	d.Confs = foldSite(d.Member, m.Site, m.Applied, m.Removed, tail)
	d.Past = foldPast(m.Applied, m.Removed, applied)
	d.VoteMayNotCount = voteMayNotCount(d.Member, applied)
	// Raft goes by the saved commit, which a crash can leave behind the database.
	committed := lastChangeOfVoters(m.Applied, m.Changes) <= d.Commit
	d.NeedsNobody = d.Confs.Alone && !d.Confs.Unknown && committed
	if d.TokenIndex == 0 {
		d.Token.EntryTerm = 0 // the entry has left the log
	}
	return d
}

// lastChangeOfVoters returns the index of the last change that may concern a voter, or zero.
func lastChangeOfVoters(members []ConfMember, changes []PlacedChange) (index uint64) {
	learners := map[uint64]bool{}
	for _, m := range members {
		learners[m.ID] = m.Learner
	}
	for _, c := range changes {
		switch {
		case c.Kind == ChangeAddLearner:
			learners[c.ID] = true
		case c.Kind == ChangeUpdate, c.Kind == ChangeRemove && learners[c.ID]:
		default:
			learners[c.ID] = false
			index = c.Index
		}
	}
	return index
}

// AddWrite adds a write of the token's key. Writes for two record IDs make the tail Bad.
func (t *Tail) AddWrite(recordID string, generation uint64) {
	t.Bad = t.Bad || (t.RecordID != "" && t.RecordID != recordID)
	t.Writes = true
	t.RecordID = recordID
	t.Generation = max(t.Generation, generation)
}

// The member lists in the core's state, events and data.
type (
	ConfMember = membership.Member
	Voters     = membership.Voters
	List       = membership.List
	Listing    = membership.Listing
)

// The values of a Listing.
const (
	NotListed     = membership.NotListed
	ListedLearner = membership.ListedLearner
	ListedVoter   = membership.ListedVoter
)

// isLone says whether etcd has a leader and a single voter.
func (o *Obs) isLone() bool { return o.Etcd == EtcdHasLeader && o.Voters.Count == 1 }

// SetStatus stores the status that the local etcd gave at its client port.
func (o *Obs) SetStatus(member, cluster, leader uint64) {
	if o.Member != member {
		o.Voters = Voters{}
		o.TokenRead = false
	}
	o.Member = member
	o.Cluster = cluster
	o.Leader = leader
	o.Etcd = EtcdNoLeader
	if leader != 0 {
		o.Etcd = EtcdHasLeader
	}
}

// SetSilent notes that the local etcd does not answer at its client port, and is in the state e.
func (o *Obs) SetSilent(e EtcdState) {
	o.Etcd = e
	o.Leader = 0
	o.Learner = false
	o.Alarm = false
	o.Voters = Voters{}
}

// SetMembers stores the member list that the local member has applied. It returns false if that
// list lacks the member, as it does until the member has applied its own addition.
func (o *Obs) SetMembers(ms []ConfMember) bool {
	o.Learner = false
	o.Voters = Voters{}
	i := slices.IndexFunc(ms, func(m ConfMember) bool { return m.ID == o.Member })
	if i < 0 {
		return false
	}
	o.Learner = ms[i].Learner
	o.Voters = membership.VotersOf(ms)
	return true
}

// SetToken stores the pair token that the local member has applied. The term of its entry is
// dropped, because that is read only under the locks.
func (o *Obs) SetToken(t Token) {
	t.EntryTerm = 0
	o.TokenRead = true
	o.Token = t
}

// WithNewID is what is left of the observation when the WAL has got another member ID.
func (o Obs) WithNewID(member, cluster uint64) Obs {
	return Obs{Etcd: EtcdUnreachable, Member: member, Cluster: cluster,
		Version: o.Version, PeerID: o.PeerID, PeerVersion: o.PeerVersion, PeerReachable: o.PeerReachable,
		Unsafe:      o.Unsafe,
		Unsupported: o.Unsupported}
}
