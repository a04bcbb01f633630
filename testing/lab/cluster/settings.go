package cluster

import (
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/network"
)

// ClaimAfter is the agents' --claim-after, as long as AgentFlags say nothing else.
func (c *Cluster) ClaimAfter() time.Duration {
	return max(c.shortestClaimAfter(), c.Options.MinClaimAfter)
}

func (c *Cluster) shortestClaimAfter() time.Duration {
	if c.Options.Real {
		return 20 * time.Second // their own default
	}
	if c.distant() {
		return 3 * time.Second // as shipped
	}
	return 800 * time.Millisecond
}

// Timing is that of the members' etcds.
func (c *Cluster) Timing() lab.Timing {
	if c.Options.Real || c.distant() {
		return lab.Default
	}
	return lab.Fast
}

// LinksVariable names the link profile of every cluster whose options have none.
const LinksVariable = "TWOK_LINKS"

// RoundTrip is the delay between two sites and back.
func (c *Cluster) RoundTrip(from, to string) time.Duration {
	links, err := network.ProfileNamed(c.Options.Links)
	if err != nil || links == nil {
		return 0
	}
	return links(from, to).Delay + links(to, from).Delay
}

// distant says whether a round trip is too long for lab.Fast.
func (c *Cluster) distant() bool { return c.RoundTrip("a", "b") > lab.Fast.Election/5 }

// nameFlags returns etcd's flags for a member that is not named after its site. If a flag is given
// twice, etcd takes the last.
func (c *Cluster) nameFlags(site string) []string {
	names := c.Options.Names
	if len(names) == 0 {
		return nil
	}
	var initial []string
	for _, s := range c.Members() {
		initial = append(initial, names[s]+"="+c.Site(s).AdvertisedPeerURL)
	}
	return []string{"--name", names[site], "--initial-cluster", strings.Join(initial, ",")}
}

// localPeer is a peer URL of a site at loopback.
func (c *Cluster) localPeer(site string) (string, error) {
	if c.net == nil {
		return "", fmt.Errorf("a peer port at loopback that the other site does not reach: %w", ErrNoNamespaces)
	}
	u, err := url.Parse(c.Site(site).PeerURL)
	if err != nil {
		return "", err
	}
	u.Host = net.JoinHostPort("127.0.0.1", u.Port())
	return u.String(), nil
}
