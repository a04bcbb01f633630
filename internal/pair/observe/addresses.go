package observe

import (
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/statefile"
	"twok/internal/redact"
)

// LearnFromList saves the addresses in a member list.
func (p *Poller) LearnFromList(ms []etcdapi.Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.learnAddresses(ms)
}

// learnFromOwnList is LearnFromList for the local etcd, and says whether that has founded its
// cluster, and whether such a cluster is in use (P23).
func (p *Poller) learnFromOwnList(ms []etcdapi.Member) (founded, inUse bool) {
	p.mu.Lock()
	p.data.foundedByLog = p.data.foundedByLog && len(ms) <= 1
	byLog := p.data.foundedByLog
	p.mu.Unlock()
	if len(ms) == 1 {
		founded, inUse = p.isFounded(ms[0].ID, byLog)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// The list of such a cluster may have nothing to do with this site: a restore gives its member the
	// name default at localhost. So it counts only if neither the past nor etcd's flags say anything.
	if !founded || p.hasFlags && len(p.stateFile.Site().PeerURLs) == 0 {
		p.learnAddresses(ms)
	}
	return founded, inUse
}

// learnAddresses saves the addresses in a member list. A list without another member leaves the
// known addresses alone, because a survivor has to notice when the other member is back. p.mu is
// held.
func (p *Poller) learnAddresses(ms []etcdapi.Member) {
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
	err := p.stateFile.UpdateSite(func(s *statefile.Site) bool {
		changed := false
		if me != nil && s.MemberID != self {
			s.MemberID = self
			changed = true
		}
		if me != nil && s.ApplyListed(*me) {
			changed = true
		}
		if me != nil && me.Name != "" && me.Name != s.Name {
			s.Name = me.Name
			changed = true
		}
		// After a rejoin under a new ID, this member's own list may still have the old one.
		isSelf := func(m etcdapi.Member) bool {
			return slices.Equal(m.PeerURLs, s.PeerURLs) || s.IsFormer(m.PeerURLs)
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
		if len(other) > 0 && !slices.EqualFunc(other, s.Other, etcdapi.SameMember) {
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

// setOtherID sets the other member's ID. Among several it prefers a voter. p.mu is held.
func (p *Poller) setOtherID() {
	p.obs.PeerID = 0
	for _, m := range p.stateFile.Site().Other {
		if p.obs.PeerID == 0 || !m.Learner {
			p.obs.PeerID = m.ID
		}
	}
}

// learnFromFlags learns from etcd's flags that this member has moved, and what is lost with a data
// directory: who this member and the other one are. p.mu is held.
func (p *Poller) learnFromFlags(f etcdprocess.Flags) {
	if len(f.Cluster) == 0 && !f.Advertises {
		return // a wrapper's flags are etcd's defaults
	}
	others := maps.Clone(f.Cluster)
	delete(others, f.Name) // the list may spell the own URLs differently
	p.initialClusterURLs = slices.Concat(slices.Collect(maps.Values(others))...)
	before := p.stateFile.Site().PeerURLs
	err := p.stateFile.UpdateSite(func(s *statefile.Site) bool {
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
		return f.Advertises && s.ApplyAdvertised(f.PeerURLs) || changed
	})
	if err != nil {
		p.log.Warn("addresses could not be stored", zap.Error(err))
	}
	if now := p.stateFile.Site().PeerURLs; len(before) > 0 && !slices.Equal(before, now) {
		p.log.Warn("etcd's flags have new peer URLs, which replace those in the member list",
			zap.String("from", publicURLs(before)), zap.String("to", publicURLs(now)))
	}
}

// InitialClusterURLs are the other members' peer URLs in etcd's --initial-cluster.
func (p *Poller) InitialClusterURLs() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.initialClusterURLs
}

func publicURLs(urls []string) string { return redact.URLs(strings.Join(urls, ",")) }

// LearnFromRecord takes the other site's peer URLs from the record, if neither the data nor etcd's
// flags have them. The record has to list this site too, so that a machine with a wrong arbiter URL
// joins nobody.
func (p *Poller) LearnFromRecord(rec arbiter.Record) {
	err := p.stateFile.UpdateSite(func(s *statefile.Site) bool {
		all := strings.Fields(rec.Peers)
		other := s.WithoutOwn(all)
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
