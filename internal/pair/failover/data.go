package failover

import (
	"cmp"
	"maps"
	"slices"

	"twok/arbiter"
)

// Data is what one data directory says, read offline under the locks. It holds
// whatever the rules ask of it and nothing else. The zero value is eligible for nothing.
type Data struct {
	Problem Reason // set if the data could not be read; then nothing else counts

	Member  uint64 // member ID in the WAL's metadata
	Cluster uint64
	Name    string // this member's name, for people

	Term    uint64           // HardState.Term
	Commit  uint64           // HardState.Commit
	Applied uint64           // consistent_index of the database
	Snap    uint64           // index of the WAL's newest snapshot record
	Last    arbiter.Position // end of the log, uncommitted entries included

	// TermAtIndex is the term of the entry at the index that ReadData asked for, zero
	// if that entry is not in the log (compacted away, or beyond the end).
	TermAtIndex uint64

	Token Token // as applied in the database
	Tail  Tail  // operations on its key after that
	Confs Confs // every end-of-log configuration (P5)

	// First is the oldest entry from which the log reads without a gap to Last; zero if
	// there is no entry. It may lie before Snap.
	First uint64
	// TokenIndex is the index of the entry that wrote Token; zero if it is no longer
	// in the log or was not searched for.
	TokenIndex      uint64
	Past            Past // what the log says of applied changes (P5)
	NoSpace         bool // there is no room on the disk for a claim or a rejoin
	Corrupt         bool // the database holds another alarm than NOSPACE
	OwnURLsUnknown  bool // this member's peer URLs are not known
	VoteMayNotCount bool // the other etcd may not count this member's vote; see votes.go
	// Removed is how many IDs the database knows as removed.
	Removed uint32
	// BetterAside says that a rejoin has set data aside whose log goes further than this one (P18).
	BetterAside bool
	// NeedsNobody says that this member is the only voter at the end of its log, and that the saved
	// hard state commits every membership change. Such an etcd elects itself.
	NeedsNobody bool
	Writes      Writes
}

// reaches says whether the log still has every entry after the index since.
func (d Data) reaches(since uint64) bool {
	return d.Last.Index <= since || (d.First != 0 && d.First <= since+1)
}

// Committed is the highest index that this member knows to be committed:
// consistent_index can be ahead of the hard state, and behind (A0, facts.md).
func (d Data) Committed() uint64 { return max(d.Commit, d.Applied) }

// Token is the pair token, the key /twok/pair (P14).
type Token struct {
	Present    bool
	Bad        bool // the key holds something else, or is bound to a lease
	RecordID   string
	Generation uint64
	Cluster    uint64
	Members    [2]uint64 // ascending
	Term       uint64    // the Raft term of the list that it was written under
	// EntryTerm is the term of the log entry that wrote it, zero when that entry
	// is no longer in the log or was not searched for. P4 takes it with Data.TokenIndex only.
	EntryTerm uint64
}

// Names says whether the token names exactly these two members.
func (t Token) Names(a, b uint64) bool {
	return a != b && t.Members == [2]uint64{min(a, b), max(a, b)}
}

// Other is the member besides self that the token names; zero if self is not named.
func (t Token) Other(self uint64) uint64 {
	switch self {
	case t.Members[0]:
		return t.Members[1]
	case t.Members[1]:
		return t.Members[0]
	}
	return 0
}

// Tail sums up the operations on the token's key in the entries after the
// applied index, committed or not (P4).
type Tail struct {
	Writes     bool
	Bad        bool   // a delete, a lease, an unreadable value, or two record IDs
	RecordID   string // of all writes
	Generation uint64 // the highest written
}

// Change is an applied membership change that made ID a voter. With Gone it removed ID, which is
// not known to have been a learner.
type Change struct {
	Index, Term, ID uint64
	Gone            bool
}

// maxPast is how many such changes are kept one by one.
const maxPast = 8

// Past sums up the applied changes that are still in the log (P5). A third voter
// that came and went leaves the names of the pair as they were, and yet it may still elect a
// leader together with a member that knows nothing of its removal.
type Past struct {
	Newest [maxPast]Change // newest first
	More   uint64          // index of the newest change that did not fit into Newest; zero: all fit
}

// Removals says how many members a database had removed at an applied index.
type Removals struct {
	Member, Applied uint64
	Count           uint32
}

// Removals returns that for these data.
func (d *Data) Removals() Removals {
	if d.Problem != None {
		return Removals{}
	}
	return Removals{d.Member, d.Applied, d.Removed}
}

// since returns the data as they are understood together with an earlier read. The log alone does
// not show that etcd has rejected a second removal of a member, once the first one is purged. If no
// ID was removed since the earlier read, etcd has rejected every removal after it (P5).
func (d Data) since(earlier Removals) Data {
	if earlier.Member != d.Member || earlier.Applied > d.Applied || earlier.Count != d.Removed {
		return d
	}
	rejected := func(c Change) bool { return c.Gone && c.Index > earlier.Applied }
	kept := slices.DeleteFunc(d.Past.Newest[:], rejected)
	clear(d.Past.Newest[len(kept):])
	return d
}

// PlacedChange is a change with its place in the log.
type PlacedChange struct {
	ConfChange
	Index, Term uint64
}

// idState is what the log has said of one ID so far.
type idState uint8

const (
	idUnknown idState = iota
	idLearner
	idVoter
	idRemoved
)

// foldPast sums up the membership changes of the log up to the applied index, oldest first.
//
// A change that etcd rejected is in the log too, and changed nothing. A rejected addition has an ID
// that is neither in the applied configuration nor among the removed. A rejected promotion was not
// of a learner (two promotions can be in flight at once), and a rejected removal was not of a
// member. An addition that was rejected and came again under the same ID (see accept) cannot be
// distinguished. So a member that may have become a voter counts as one.
func foldPast(applied []ConfMember, removed []uint64, changes []PlacedChange) Past {
	var p Past
	is := map[uint64]idState{}
	for _, c := range changes {
		known := slices.Contains(removed, c.ID) ||
			slices.ContainsFunc(applied, func(m ConfMember) bool { return m.ID == c.ID })
		was := is[c.ID]
		switch {
		case c.Kind == ChangeUnknown:
			c.ID = 0 // hadThirdVoter refuses this
		case !known:
			continue
		case c.Kind == ChangeAddLearner && was != idVoter:
			is[c.ID] = idLearner
			continue
		case c.Kind == ChangeAdd && was != idVoter, c.Kind == ChangePromote && was == idLearner:
			is[c.ID] = idVoter
		case c.Kind == ChangeRemove && was != idRemoved:
			is[c.ID] = idRemoved
			if was == idLearner {
				continue
			}
		default:
			continue // an update, or rejected
		}
		p.More = p.Newest[maxPast-1].Index
		copy(p.Newest[1:], p.Newest[:])
		p.Newest[0] = Change{Index: c.Index, Term: c.Term, ID: c.ID, Gone: c.Kind == ChangeRemove}
	}
	return p
}

// hadThirdVoter says whether self had more than one other voter beside it at any time after the
// index since, or the log does not show. skip picks the removals that do not count. applied are
// the voters after all changes. A voter whose addition is not among the changes was there from the
// start.
func (p Past) hadThirdVoter(self uint64, applied Voters, since uint64,
	skip func(Change) bool) bool {
	if p.More > since {
		return true
	}
	var others []uint64
	var changes []Change
	come := map[uint64]bool{}
	for _, c := range slices.Backward(p.Newest[:]) {
		switch {
		case c.Index <= since || skip(c) || (c.ID == self && !c.Gone):
			continue
		case c.ID == 0 || c.ID == self:
			return true // not understood, or this member's own removal
		case c.Gone && !come[c.ID]:
			others = append(others, c.ID)
		}
		come[c.ID] = true
		changes = append(changes, c)
	}
	for _, id := range applied.IDs[:min(int(applied.Count), len(applied.IDs))] {
		if id != self && !come[id] {
			others = append(others, id)
		}
	}
	for _, c := range changes {
		if len(others) > 1 {
			return true
		}
		if c.Gone {
			others = slices.DeleteFunc(others, func(id uint64) bool { return id == c.ID })
		} else {
			others = append(others, c.ID)
		}
	}
	return len(others) > 1
}

// MaxRemove is how many other members one append can remove.
const MaxRemove = 8

// Confs sums up every end-of-log configuration: the applied one and each that
// follows from a later entry of the log (P5).
type Confs struct {
	Applied   Voters
	Self      bool   // self is a voter in every one of them
	MaxOthers uint8  // the most other voters in any of them
	Other     uint64 // some other voter; the only one if Others is 1
	Others    uint8  // distinct other voters over all of them, saturating
	AnyAlone  bool   // in one of them there is, or may be, a single voter
	Unknown   bool   // an entry that this version does not understand
	Last      bool   // self is a voter in the last one
	Alone     bool   // self is the only voter in the last one
	Learner   bool   // self is a learner in one of them
	Only      bool   // the last one has no voter but self and members of this site; see foldSite

	// Remove lists the members that the append removes: every other member of any of them, learners
	// included, with zeros at the end (P8, F21). Overflow says that there are more than fit. The first
	// FormerIDs of them have peer URLs of this site, so they are former IDs of this member (P12, P18).
	Remove    [MaxRemove]uint64
	FormerIDs uint8
	Overflow  bool
}

// ConfChangeKind is what an entry does to a configuration.
type ConfChangeKind uint8

// The kinds. Promote is etcd's AddNode with IsPromote in its context.
const (
	ChangeUnknown ConfChangeKind = iota
	ChangeAdd
	ChangeAddLearner
	ChangePromote
	ChangeRemove
	ChangeUpdate
)

// ConfChange is one configuration entry of the log.
type ConfChange struct {
	Kind     ConfChangeKind
	ID       uint64
	Learner  bool
	PeerURLs []string
}

// FoldConfs walks from the applied configuration over the entries that follow,
// validating each as etcd does when it applies it: one that etcd rejects changes
// nothing (etcd: server/etcdserver/api/membership, ValidateConfigurationChange). Where
// that depends on anything outside the data (--max-learners), each answer of Confs is the
// one on the safe side.
func FoldConfs(self uint64, applied []ConfMember, removed []uint64, changes []ConfChange) Confs {
	return foldSite(self, nil, applied, removed, changes)
}

// foldSite is FoldConfs with this member's peer URLs, by which it recognizes its former IDs. It
// also fills in FormerIDs and Only.
func foldSite(self uint64, site []string, applied []ConfMember, removed []uint64,
	changes []ConfChange) Confs {
	members := map[uint64]ConfMember{}
	for _, m := range applied {
		members[m.ID] = m
	}
	gone := map[uint64]bool{}
	for _, id := range removed {
		gone[id] = true
	}
	c := Confs{Self: true}
	others := map[uint64]bool{}
	former := map[uint64]bool{}
	see := func() Voters {
		for _, m := range members {
			former[m.ID] = former[m.ID] || (m.ID != self && m.HasPeerURL(site))
		}
		return c.add(self, members, others)
	}
	c.Applied = see()
	for _, ch := range changes {
		if ch.Kind == ChangeUnknown || (ch.Kind == ChangeAdd && ch.Learner) {
			// The second: Raft would count a voter, etcd's membership a learner.
			c.Unknown = true
			continue
		}
		if accept(members, gone, ch) {
			see()
		}
	}
	if len(site) == 0 {
		return c
	}
	c.Only = true
	for _, m := range members {
		c.Only = c.Only && (m.ID == self || m.Learner || m.Uncertain || former[m.ID])
	}
	var mine, rest []uint64
	for _, id := range c.Remove {
		if former[id] {
			mine = append(mine, id)
		} else {
			rest = append(rest, id)
		}
	}
	copy(c.Remove[:], append(mine, rest...))
	c.FormerIDs = uint8(len(mine))
	return c
}

// accept applies ch to members if etcd would or might, and says so. A data directory does not show
// everything: --max-learners may refuse a second learner. Such a member, and each change that
// depends on it, is marked uncertain. So members is a superset of etcd's members. An uncertain
// member counts as a voter if it can be one. A refused addition can come again under the same ID,
// which is a hash of the peer URLs and the second (etcd: membership, computeMemberID). gone holds
// the removed IDs, with true if etcd certainly never accepts the ID again.
func accept(members map[uint64]ConfMember, gone map[uint64]bool, ch ConfChange) bool {
	sure, wasRemoved := gone[ch.ID]
	if sure {
		return false
	}
	m, ok := members[ch.ID]
	switch ch.Kind {
	case ChangeAdd, ChangeAddLearner:
		learner := ch.Kind == ChangeAddLearner
		if urlTaken(members, ch) || (ok && !m.Uncertain) {
			return false
		}
		uncertain := wasRemoved || ok || urlMayBeTaken(members, ch.ID) ||
			(learner && hasLearner(members))
		members[ch.ID] = ConfMember{ID: ch.ID, Learner: learner && (m.Learner || !ok),
			PeerURLs: ch.PeerURLs, Uncertain: uncertain}
	case ChangePromote:
		if !m.Learner { // a voter, or nobody
			return false
		}
		m.Learner = false
		members[ch.ID] = m
	case ChangeRemove:
		if !ok {
			return false
		}
		delete(members, ch.ID)
		gone[ch.ID] = !m.Uncertain
	case ChangeUpdate:
		if !ok || urlTaken(members, ch) {
			return false
		}
		m.PeerURLs = ch.PeerURLs
		m.URLsUncertain = urlMayBeTaken(members, ch.ID)
		members[ch.ID] = m
	}
	return true
}

func hasLearner(members map[uint64]ConfMember) bool {
	for _, m := range members {
		if m.Learner {
			return true
		}
	}
	return false
}

// urlMayBeTaken says whether another member than id may have peer URLs that are not known here.
func urlMayBeTaken(members map[uint64]ConfMember, id uint64) bool {
	for _, m := range members {
		if m.ID != id && (m.Uncertain || m.URLsUncertain) {
			return true
		}
	}
	return false
}

// urlTaken says whether another member certainly has one of the peer URLs of ch.
func urlTaken(members map[uint64]ConfMember, ch ConfChange) bool {
	for _, m := range members {
		if m.ID != ch.ID && !m.Uncertain && !m.URLsUncertain && m.HasPeerURL(ch.PeerURLs) {
			return true
		}
	}
	return false
}

// add includes one configuration in the summary, and returns its voters. others collects the other
// voters of all configurations.
func (c *Confs) add(self uint64, members map[uint64]ConfMember, others map[uint64]bool) Voters {
	var v Voters
	selfVotes := false
	otherVoters := uint8(0)
	certainVoters := 0
	for _, id := range slices.Sorted(maps.Keys(members)) {
		m := members[id]
		if m.ID != self {
			c.addToRemove(m.ID)
		}
		c.Learner = c.Learner || (m.ID == self && (m.Learner || m.Uncertain))
		v.Add(m.ID, m.Learner)
		if m.Learner {
			continue
		}
		if !m.Uncertain {
			certainVoters++
		}
		if m.ID == self {
			selfVotes = !m.Uncertain
			continue
		}
		otherVoters = countUp(otherVoters)
		if !others[m.ID] {
			others[m.ID] = true
			c.Others = countUp(c.Others)
			c.Other = m.ID
		}
	}
	c.Self = c.Self && selfVotes
	c.Last = selfVotes
	c.Alone = selfVotes && otherVoters == 0
	c.MaxOthers = max(c.MaxOthers, otherVoters)
	c.AnyAlone = c.AnyAlone || certainVoters < 2
	return v
}

// addToRemove adds id to Remove, which stays sorted.
func (c *Confs) addToRemove(id uint64) {
	for i, have := range c.Remove {
		if have == id {
			return
		}
		if have == 0 {
			c.Remove[i] = id
			slices.SortFunc(c.Remove[:i+1], cmp.Compare[uint64])
			return
		}
	}
	c.Overflow = true
}

// countUp adds one, and saturates.
func countUp(n uint8) uint8 {
	if n == 255 {
		return n
	}
	return n + 1
}
