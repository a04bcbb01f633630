package rejoin

import (
	"twok/internal/etcdapi"
	"twok/internal/failover"
)

// The types of this package's signatures, under names that a program outside the module can write.
type (
	// Dialer holds the TLS settings for etcd's client and peer ports. The zero value is plain text.
	Dialer = etcdapi.Dialer
	// List is the survivor's member list, as it concerns one site.
	List = failover.List
	// Voters sums up the members of a List.
	Voters = failover.Voters
	// Listing is what a List says of a member.
	Listing = failover.Listing
)

// The values of a Listing.
const (
	NotListed     = failover.NotListed
	ListedLearner = failover.ListedLearner
	ListedVoter   = failover.ListedVoter
)
