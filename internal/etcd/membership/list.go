package membership

// List is a linearizable member list at the other member, through its client port,
// as it concerns this site.
type List struct {
	OK       bool // the list was read, and the answering member leads or follows a leader
	Leader   uint64
	Cluster  uint64
	Version  uint32 // cluster version, major<<16|minor
	Voters   Voters
	Self     Listing // of the ID that the local WAL carries
	Leftover uint64  // a learner with this site's peer URLs and another ID (F7)
	Stranger uint64  // any other learner

	Unstarted bool // Leftover has published no name, so no etcd has run under that ID
}

// Listing is what a list says of a member.
type Listing uint8

// The values of a Listing.
const (
	NotListed Listing = iota
	ListedLearner
	ListedVoter
)

// ListOf is what another member's list says of this site: of self, the ID in its own WAL, and of
// its peer URLs. Without data there is no ID; the site then is known by its peer URLs alone.
// former are peer URLs that the site has left. A learner there is a leftover, whatever its ID,
// because the survivor could send it no snapshot (P28).
func ListOf(ms []Member, self uint64, site []string, former ...string) List {
	l := List{OK: true, Voters: VotersOf(ms)}
	for i := range ms {
		m := &ms[i]
		here := m.HasPeerURL(site)
		switch {
		case m.Learner && !here && m.HasPeerURL(former):
			l.Leftover = m.ID
		case m.ID == self && m.Learner:
			l.Self = ListedLearner
		case m.ID == self, self == 0 && !m.Learner && here:
			l.Self = ListedVoter
		case m.Learner && here:
			l.Leftover = m.ID
			l.Unstarted = m.Name == ""
		case m.Learner:
			l.Stranger = m.ID
		}
	}
	return l
}
