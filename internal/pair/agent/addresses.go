package agent

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"

	"go.uber.org/zap"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/redact"
)

// learnAddresses saves the addresses in a member list. A list without another member leaves the
// known addresses alone, because a survivor has to notice when the other member is back. p.mu is
// held.
func (p *poller) learnAddresses(ms []etcdapi.Member) {
	self := p.obs.Member
	var other []etcdapi.Member
	var me *etcdapi.Member
	for i := range ms {
		if ms[i].ID == self {
			me = &ms[i]
		} else {
			m := ms[i]
			m.ClientURLs = etcdapi.Dialable(m.ClientURLs, m.PeerURLs)
			other = append(other, m)
		}
	}
	err := p.stateFile.updateSite(func(s *siteInfo) bool {
		changed := false
		if me != nil && s.MemberID != self {
			s.MemberID = self
			changed = true
		}
		if me != nil && s.applyListed(*me) {
			changed = true
		}
		if me != nil && me.Name != "" && me.Name != s.Name {
			s.Name = me.Name
			changed = true
		}
		// After a rejoin under a new ID, this member's own list may still have the old one.
		isSelf := func(m etcdapi.Member) bool {
			return slices.Equal(m.PeerURLs, s.PeerURLs) || s.isFormer(m.PeerURLs)
		}
		other = slices.DeleteFunc(other, isSelf)
		for i := range other {
			if len(other[i].ClientURLs) == 0 { // not published yet: keep what was known
				for _, old := range s.Other {
					if slices.Equal(old.PeerURLs, other[i].PeerURLs) {
						other[i].ClientURLs = old.ClientURLs
					}
				}
			}
		}
		if len(other) > 0 && !slices.EqualFunc(other, s.Other, sameMember) {
			s.Other = other
			changed = true
		}
		return changed
	})
	if err != nil {
		p.log.Warn("addresses could not be stored", zap.Error(err))
	}
	p.setOtherID()
}

func sameMember(a, b etcdapi.Member) bool {
	return a.ID == b.ID && a.Name == b.Name && a.Learner == b.Learner &&
		slices.Equal(a.PeerURLs, b.PeerURLs) && slices.Equal(a.ClientURLs, b.ClientURLs)
}

// setOtherID sets the other member's ID. Among several it prefers a voter. p.mu is held.
func (p *poller) setOtherID() {
	p.obs.PeerID = 0
	for _, m := range p.stateFile.site().Other {
		if p.obs.PeerID == 0 || !m.Learner {
			p.obs.PeerID = m.ID
		}
	}
}

// errNoClientURL means that only the other member's peer URLs are known, from etcd's flags.
var errNoClientURL = errors.New("the other member's client URLs are not known yet")

// learnFromFlags learns from etcd's flags that this member has moved, and what is lost with a data
// directory: who this member and the other one are. p.mu is held.
func (p *poller) learnFromFlags(f etcdprocess.Flags) {
	if len(f.Cluster) == 0 && !f.Advertises {
		return // a wrapper's flags are etcd's defaults
	}
	others := maps.Clone(f.Cluster)
	delete(others, f.Name) // the list may spell the own URLs differently
	p.initialClusterURLs = slices.Concat(slices.Collect(maps.Values(others))...)
	before := p.stateFile.site().PeerURLs
	err := p.stateFile.updateSite(func(s *siteInfo) bool {
		changed := len(s.PeerURLs) == 0
		if changed {
			s.Name = f.Name
			s.PeerURLs = f.PeerURLs
			for _, name := range slices.Sorted(maps.Keys(f.Cluster)) {
				if name != f.Name && len(s.Other) < 8 {
					s.Other = append(s.Other, etcdapi.Member{Name: name, PeerURLs: f.Cluster[name]})
				}
			}
		}
		return f.Advertises && s.applyAdvertised(f.PeerURLs) || changed
	})
	if err != nil {
		p.log.Warn("addresses could not be stored", zap.Error(err))
	}
	if now := p.stateFile.site().PeerURLs; len(before) > 0 && !slices.Equal(before, now) {
		p.log.Warn("etcd's flags have new peer URLs, which replace those in the member list",
			zap.String("from", publicURLs(before)), zap.String("to", publicURLs(now)))
	}
}

// learnClientURLs asks the other member's peer ports for its client URLs.
func (a *Agent) learnClientURLs(ctx context.Context) {
	var urls []string
	for _, m := range a.stateFile.site().Other {
		urls = append(urls, m.PeerURLs...)
	}
	ms, _, err := etcdapi.First(ctx, urls, a.cfg().Dialer.PeerMembers)
	if err != nil {
		a.log.Debug("the other member's peer port", zap.Error(err))
		return
	}
	a.poller.mu.Lock()
	defer a.poller.mu.Unlock()
	a.poller.learnAddresses(ms)
}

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

// publicURL is a peer URL as the record holds it, without a user and a password.
func publicURL(raw string) string {
	u, err := url.Parse(raw)
	if err != nil || u.User == nil {
		return raw
	}
	u.User = nil
	return u.String()
}

func publicURLs(urls []string) string { return redact.URLs(strings.Join(urls, ",")) }

// withPeers puts the peer URLs of both sites into a record that is to be written, if both are
// known. A site that loses its disk has nothing else to find the other one by (P23).
func withPeers(rec arbiter.Record, s siteInfo) arbiter.Record {
	if len(s.PeerURLs) == 0 || len(s.Other) != 1 || len(s.Other[0].PeerURLs) == 0 {
		return rec
	}
	urls := slices.Concat(s.PeerURLs, s.Other[0].PeerURLs)
	for i, u := range urls {
		urls[i] = publicURL(u)
	}
	slices.Sort(urls)
	if peers := strings.Join(urls, " "); peers != rec.Peers {
		rec.Peers = peers
		return arbiter.Fit(rec)
	}
	return rec
}

// learnFromRecord takes the other site's peer URLs from the record, if neither the data nor etcd's
// flags have them. The record has to list this site too, so that a machine with a wrong arbiter URL
// joins nobody.
func (p *poller) learnFromRecord(rec arbiter.Record) {
	err := p.stateFile.updateSite(func(s *siteInfo) bool {
		all := strings.Fields(rec.Peers)
		other := s.withoutOwn(all)
		if len(s.Other) > 0 || len(other) == 0 || len(other) == len(all) {
			return false
		}
		s.Other = []etcdapi.Member{{PeerURLs: other}}
		return true
	})
	if err != nil {
		p.log.Warn("addresses could not be stored", zap.Error(err))
	}
}
