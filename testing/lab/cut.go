package lab

import (
	"errors"
	"fmt"
)

// CutKind is a way to separate the two sites: a network partition or a kill.
type CutKind string

// The kinds. A kill ends the site's agent and etcd together, and Heal starts both. A one-way cut
// stalls all traffic towards that site, both etcd's and the agent's.
const (
	CutLink             CutKind = "link"
	CutKillLeader       CutKind = "kill-leader"
	CutKillFollower     CutKind = "kill-follower"
	CutOneWayToLeader   CutKind = "one-way-to-leader"
	CutOneWayToFollower CutKind = "one-way-to-follower"
	CutRestartBoth      CutKind = "restart-both"
)

// CutKinds are all of them.
var CutKinds = []CutKind{CutLink, CutKillLeader, CutKillFollower, CutOneWayToLeader, CutOneWayToFollower, CutRestartBoth}

// Claims says whether a member has to claim after this cut.
func (k CutKind) Claims() bool { return k != CutRestartBoth }

// Cut makes the cut; leader is the site that leads now.
func (c *Cluster) Cut(k CutKind, leader string) error {
	follower := Other(leader)
	switch k {
	case CutLink:
		c.CutLink()
	case CutKillLeader:
		return c.sites[leader].Kill()
	case CutKillFollower:
		return c.sites[follower].Kill()
	case CutOneWayToLeader:
		c.Network.Cut(follower, leader)
	case CutOneWayToFollower:
		c.Network.Cut(leader, follower)
	case CutRestartBoth:
		return errors.Join(c.sites[leader].Kill(), c.sites[follower].Kill())
	default:
		return fmt.Errorf("no cut %q", k)
	}
	return nil
}

// Heal undoes any cut: it restores the link and starts every process.
func (c *Cluster) Heal() error {
	c.HealLink()
	return errors.Join(c.sites[Sites[0]].Start(), c.sites[Sites[1]].Start())
}
