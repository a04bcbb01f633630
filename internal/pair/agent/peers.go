package agent

import (
	"net/url"
	"slices"
	"strings"

	"go.uber.org/zap"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/redact"
)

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
