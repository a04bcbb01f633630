package agent

import (
	"slices"

	etcdapi "twok/internal/etcd/api"
)

// A member's peer URLs are in etcd's flags and in the member list. etcd ignores the flag once it
// has data, so either can be outdated. The one that was changed last counts (P28).

// applyAdvertised applies etcd's --initial-advertise-peer-urls, and reports whether s changed.
func (s *siteInfo) applyAdvertised(urls []string) bool {
	if etcdapi.SameURLs(urls, s.Advertised) {
		return false
	}
	edited := len(s.Advertised) > 0 // the first time, it is not known which of the two is newer
	s.Advertised = urls
	if edited && !etcdapi.SameURLs(urls, s.PeerURLs) {
		former := append(slices.Clone(s.Former), s.PeerURLs)
		s.Former = slices.DeleteFunc(former, func(f []string) bool { return etcdapi.SameURLs(f, urls) })
		s.PeerURLs = urls
	}
	return true
}

// applyListed applies this member's entry in a member list, and reports whether s changed.
func (s *siteInfo) applyListed(me etcdapi.Member) bool {
	if len(me.PeerURLs) == 0 || s.isFormer(me.PeerURLs) {
		return false
	}
	changed := !slices.Equal(me.PeerURLs, s.PeerURLs)
	s.PeerURLs = me.PeerURLs
	if !me.Learner && len(s.Former) > 0 { // a learner's log may still list it under a former ID
		s.Former = nil
		changed = true
	}
	return changed
}

// isFormer says whether these are peer URLs that this member had before its flags were changed.
func (s siteInfo) isFormer(urls []string) bool {
	return slices.ContainsFunc(s.Former, func(f []string) bool { return etcdapi.SameURLs(f, urls) })
}

// allPeerURLs lists the present and the former peer URLs, by which this site's member IDs are
// known.
func (s siteInfo) allPeerURLs() []string {
	return slices.Concat(s.PeerURLs, slices.Concat(s.Former...))
}

// withoutOwn returns those of the peer URLs that are not this site's.
func (s siteInfo) withoutOwn(urls []string) []string {
	return slices.DeleteFunc(slices.Clone(urls), func(u string) bool {
		same := func(own string) bool { return publicURL(own) == publicURL(u) }
		return slices.ContainsFunc(s.allPeerURLs(), same)
	})
}
