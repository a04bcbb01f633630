package proxy

import (
	"fmt"
	"slices"
	"time"
)

// A server can be ready and still hold other data than the rest. A member with an empty disk may
// found a cluster of its own, and that cluster even has the old ID if the member was the first one.
// So a server is compared by its cluster's ID and by its revision, which never goes back.

// restoreAfter is how long the cluster in use is gone before a restored one takes its place. It
// is also how long a proxy that starts beside a new cluster waits for the real one.
const restoreAfter = 10 * time.Second

// position is what a ready server has said about its data.
type position struct {
	// cluster is etcd's cluster ID, or the UID of the Service default/kubernetes. Empty: not known.
	cluster  string
	revision int64 // of etcd; zero for an apiserver
	// floor is the highest revision that the proxy knew when the probe began. The probe includes a
	// linearizable read, so a server of the same cluster has reached it.
	floor int64
	// seniority decides between two clusters when the proxy starts. The higher one has more to lose.
	seniority int64
	// founded is set if the cluster is in its first term, and has no data from a snapshot.
	founded bool
	// restarted is set for the first position on a connection of the probes.
	restarted bool
	// version is the resourceVersion of an apiserver's Service.
	version int64
}

// recreates says whether the Service was deleted and made again in the same cluster. A new cluster
// makes it within its first few hundred revisions.
func (p position) recreates(old position) bool {
	return old.version != 0 && p.version > old.version+1000
}

// membership is a server's relation to the cluster in use.
type membership struct {
	position
	locatedAt time.Time
	// foreignSince is when the server was first seen to be of another cluster. Zero: it is not.
	foreignSince time.Time
	// outvoted is set if its cluster was in use until a majority showed another one. It may have the
	// same ID and the higher revision, as after --force-new-cluster, so only a restart ends that.
	outvoted  bool
	unlocated string // why its position cannot be read
}

func (m membership) foreign() bool { return !m.foreignSince.IsZero() }

// trust is the cluster in use. It is the first one that answers, until review finds a better one.
type trust struct {
	position
	readyAt time.Time // when the last probe began that found one of its servers ready
}

// place takes in the position of a server.
func (t trust) place(m membership, p position, at time.Time) (trust, membership) {
	if m.cluster == t.cluster && !m.foreign() && p.recreates(t.position) {
		t.position = p
	}
	if p.cluster != m.cluster || p.revision < m.revision {
		m.foreignSince = time.Time{}
	} else if m.foreign() {
		p.founded = m.founded // restarts raise the term, and do not make a cluster a restored one
	}
	m.outvoted = m.outvoted && m.foreign() && !p.restarted
	m.position = p
	m.locatedAt = at
	m.unlocated = ""
	// The floor is out of date if another cluster came into use during the probe.
	behind := p.revision < min(p.floor, t.revision)
	if t.cluster != "" && (p.cluster != t.cluster || behind || m.outvoted) {
		if !m.foreign() {
			m.foreignSince = at
		}
		return t, m
	}
	m.foreignSince = time.Time{}
	if p.revision >= t.revision {
		t.position = p
	}
	return t, m
}

// unconfirmed says whether a server needs a second probe. The first probes run side by side, so a
// lower revision may be that of an earlier moment, or that of another cluster.
func (t trust) unconfirmed(m membership) bool {
	return m.cluster != "" && !m.foreign() && m.floor == 0 && m.revision < t.revision
}

// review returns a server whose cluster is to be used from now on, if there is one. listed counts
// the servers in the list, and starting says that no client has got one yet.
func (t trust) review(servers []server, listed int, starting bool, now time.Time) (server, bool) {
	count := func(is func(server) bool) (n int) {
		for _, s := range servers {
			if s.cond.usable() && !s.retired && is(s) {
				n++
			}
		}
		return n
	}
	own := count(func(s server) bool { return !s.foreign() })
	i := slices.IndexFunc(servers, func(s server) bool {
		if !s.foreign() || !s.cond.usable() || s.retired {
			return false
		}
		theirs := count(func(o server) bool { return o.foreign() && o.cluster == s.cluster })
		// A cluster that has run beside the one in use is no restore of it. An apiserver, which shows no
		// revision, has the same UID after a restore.
		restored := s.revision > 0 && !s.founded &&
			t.readyAt.Before(s.foreignSince) && now.Sub(t.readyAt) >= restoreAfter
		return theirs > listed/2 || own == 0 && restored ||
			starting && (theirs > own || theirs == own && s.seniority > t.seniority)
	})
	if i < 0 {
		return server{}, false
	}
	return servers[i], true
}

// mayBeNew says whether the cluster in use may have been founded beside the real one: it is in its
// first term, and no majority of the listed servers has shown it.
func (t trust) mayBeNew(servers []*server, listed int) bool {
	own := 0
	for _, s := range servers {
		if s.cond.usable() && !s.retired && !s.foreign() {
			own++
		}
	}
	return t.founded && own <= listed/2
}

// after returns a server's membership when the cluster of the server chosen has come into use.
func (m membership) after(chosen membership, now time.Time) membership {
	switch {
	case m.cluster == "":
	case m.foreign() && m.cluster == chosen.cluster:
		m.foreignSince = time.Time{}
	default:
		m.outvoted = true
		m.foreignSince = now
	}
	return m
}

// apply returns a server as the plan has to see it.
func (t trust) apply(s server, starting bool) server {
	switch {
	case s.foreign():
		if s.cond.usable() {
			s.detail = t.explain(s.position)
		}
		s.cond = Foreign
	case starting && t.unconfirmed(s.membership):
		s.cond = Unknown
	}
	return s
}

func (t trust) explain(p position) string {
	if p.cluster != t.cluster && p.founded {
		return fmt.Sprintf("it is of the cluster %s, which has begun on an empty disk or from a "+
			"snapshot with hardly a write, and the cluster in use is %s", p.cluster, t.cluster)
	}
	if p.cluster != t.cluster {
		return fmt.Sprintf("it is of the cluster %s, and the cluster in use is %s", p.cluster, t.cluster)
	}
	if p.revision >= t.revision {
		return "a majority of the servers has other data under the same cluster ID"
	}
	return "its revision is below that of the cluster in use: it has begun anew on an empty disk, " +
		"or from a backup"
}

// clusters is trust with the steps that the proxy and Check share.
type clusters struct{ trust }

// observe takes in the last report of a probe.
func (c *clusters) observe(s *server, seen sighting) {
	switch {
	case seen.position.cluster != "":
		c.trust, s.membership = c.place(s.membership, seen.position, seen.at)
	case seen.unlocated != "" && s.foreign():
		s.unlocated = seen.unlocated
	case seen.unlocated != "":
		s.membership = membership{unlocated: seen.unlocated}
	}
	if seen.result == Ready && !s.foreign() && seen.began.After(c.readyAt) {
		c.readyAt = seen.began
	}
}

// settle changes the cluster in use if review says so, and says whether it has.
func (c *clusters) settle(all []*server, listed int, starting bool, now time.Time) bool {
	servers := make([]server, len(all))
	for i, s := range all {
		servers[i] = *s
	}
	chosen, ok := c.review(servers, listed, starting, now)
	if !ok {
		return false
	}
	c.trust = trust{chosen.position, chosen.good}
	for _, s := range all {
		s.membership = s.membership.after(chosen.membership, now)
	}
	return true
}
