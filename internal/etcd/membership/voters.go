package membership

import "slices"

// Member is a member of a configuration.
type Member struct {
	ID       uint64
	Name     string
	Learner  bool
	PeerURLs []string
	// These two are only for a configuration that follows from a log.
	Uncertain     bool // etcd may have rejected its addition
	URLsUncertain bool // etcd may have rejected the change to these peer URLs
}

// HasPeerURL says whether the member has one of these peer URLs.
func (m *Member) HasPeerURL(urls []string) bool {
	return slices.ContainsFunc(m.PeerURLs, func(u string) bool { return slices.Contains(urls, u) })
}

// Voters is a configuration's voters, as far as the rules ask.
type Voters struct {
	Count    uint8 // saturates at 255
	IDs      [2]uint64
	Learners uint8
}

// VotersOf sums up a member list.
func VotersOf(ms []Member) (v Voters) {
	for i := range ms {
		v.Add(ms[i].ID, ms[i].Learner)
	}
	return v
}

// Add keeps the two lowest IDs of voters, ascending.
func (v *Voters) Add(id uint64, learner bool) {
	if learner {
		v.Learners = min(v.Learners, 254) + 1
		return
	}
	switch {
	case v.Count == 0 || id < v.IDs[0]:
		v.IDs = [2]uint64{id, v.IDs[0]}
	case v.Count == 1 || id < v.IDs[1]:
		v.IDs[1] = id
	}
	v.Count = min(v.Count, 254) + 1
}

// Other is the other voter of a pair.
func (v Voters) Other(self uint64) uint64 {
	switch {
	case v.Count != 2:
	case v.IDs[0] == self:
		return v.IDs[1]
	case v.IDs[1] == self:
		return v.IDs[0]
	}
	return 0
}
