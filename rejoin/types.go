package rejoin

import (
	etcdapi "twok/internal/etcd/api"
	"twok/internal/etcd/membership"
)

// The types of this package's signatures, under names that a program outside the module can write.
type (
	// Dialer says how etcd is reached. Its fields ClientTLS and PeerTLS are a *tls.Config each, for
	// the client and the peer ports. The zero value is plain text.
	Dialer = etcdapi.Dialer
	// List is the survivor's member list, as it concerns one site. Self is the Listing of the site's
	// ID, and Voters sums up the members. Leftover is the ID of a learner at the site's peer URLs
	// under another ID, and Stranger that of any other learner. Leader and Cluster are IDs, too.
	List = membership.List
	// Voters sums up a List: the Count of voters, the IDs of the first two, and the Learners.
	Voters = membership.Voters
	// Listing is what a List says of a member.
	Listing = membership.Listing
)

// The values of a Listing.
const (
	NotListed     = membership.NotListed
	ListedLearner = membership.ListedLearner
	ListedVoter   = membership.ListedVoter
)
