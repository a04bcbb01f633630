package cluster

import (
	"fmt"
	"slices"

	"twok/testing/lab"
	"twok/testing/lab/network"
)

// Partition drops every packet between two sites, in both directions. Both still reach all others.
func (c *Cluster) Partition(a, b string) error { return c.Cut(network.Both(a, b, network.All)...) }

// Isolate partitions a site from every other one.
func (c *Cluster) Isolate(site string) error {
	var rules []network.Rule
	for _, other := range slices.Concat(c.Members(), []string{lab.ArbiterSite}, c.Options.Sites) {
		if other != site {
			rules = append(rules, network.Both(site, other, network.All)...)
		}
	}
	return c.Cut(rules...)
}

// CutLink partitions a from b. It hides lab.Cluster's method, whose proxy carries nothing here.
func (c *Cluster) CutLink() error { return c.Partition(lab.Sites[0], lab.Sites[1]) }

// HealLink undoes CutLink.
func (c *Cluster) HealLink() error { return c.Heal(lab.Sites[0], lab.Sites[1]) }

// Cut forbids what the rules say. Without namespaces there is network.All only, and a cut stalls what it would drop.
func (c *Cluster) Cut(rules ...network.Rule) error {
	if c.net != nil {
		return c.net.Cut(rules...)
	}
	for _, r := range rules {
		if r.Kind != network.All {
			return fmt.Errorf("cut %s: %w", r.Kind, ErrNoNamespaces)
		}
		c.Network.Cut(r.From, r.To)
	}
	return nil
}

// Heal undoes every cut between two sites.
func (c *Cluster) Heal(a, b string) error {
	if c.net != nil {
		return c.net.Heal(a, b)
	}
	c.Network.Heal(a, b)
	c.Network.Heal(b, a)
	return nil
}

// HealAll undoes every cut.
func (c *Cluster) HealAll() error {
	if c.net != nil {
		return c.net.Set()
	}
	c.Network.HealAll()
	return nil
}

// Bytes returns the traffic on a site's link so far. Without namespaces it is the traffic to and
// from the other member.
func (c *Cluster) Bytes(site string) (from, to uint64, err error) {
	if c.net != nil {
		return c.net.Bytes(site)
	}
	other := lab.Other(site)
	return c.Network.Bytes(site, other), c.Network.Bytes(other, site), nil
}

// Count begins to count what one site sends to another; Crossed is how much that is by now.
func (c *Cluster) Count() error {
	if c.net == nil {
		return fmt.Errorf("count bytes: %w", ErrNoNamespaces)
	}
	return c.net.Count()
}

// Crossed is network.Crossed.
func (c *Cluster) Crossed(from, to string) (uint64, error) {
	if c.net == nil {
		return 0, fmt.Errorf("count bytes: %w", ErrNoNamespaces)
	}
	return c.net.Crossed(from, to)
}
