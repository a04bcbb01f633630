package proxy

import (
	"fmt"
	"slices"
	"time"
)

// An upstream can be ready and still hold other data than the rest. A member with an empty disk may
// found a cluster of its own, and that cluster even has the old ID if the member was the first one.
// So an upstream is compared by its cluster's ID and by its revision, which never goes back.

// restoreAfter is how long the cluster in use is gone before a restored one takes its place.
const restoreAfter = 10 * time.Second

// clusterInfo is what a ready upstream has reported about the cluster whose data it serves.
type clusterInfo struct {
	// cluster is etcd's cluster ID, or the UID of the Service default/kubernetes. Empty: not known.
	cluster  string
	revision int64 // of etcd; zero for an apiserver
	// minRevision is the highest revision that the proxy knew when the probe began. The probe includes
	// a linearizable read, so an upstream of the same cluster has reached it.
	minRevision int64
	// seniority decides between two clusters when the proxy starts. The higher one has more to lose.
	seniority int64
	// newlyFounded is set if the cluster is in its first term, and has no data from a snapshot.
	newlyFounded bool
	// neverShared is set if a newly founded cluster has one member, and has never been a pair.
	neverShared bool
	// restarted is set for the first reading on a probe connection: the upstream may have restarted.
	restarted bool
	// version is the resourceVersion of an apiserver's Service.
	version int64
}

// recreates says whether the Service was deleted and made again in the same cluster. A new cluster
// makes it within its first few hundred revisions.
func (p clusterInfo) recreates(old clusterInfo) bool {
	return old.version != 0 && p.version > old.version+1000
}

// clusterRelation is an upstream's relation to the cluster in use.
type clusterRelation struct {
	clusterInfo
	// clusterReadAt is when clusterInfo was read. It is read again after clusterReadInterval.
	clusterReadAt time.Time
	// foreignSince is when the upstream was first seen to be of another cluster. Zero: it is not.
	foreignSince time.Time
	// outvoted is set if its cluster was in use until a majority showed another one. It may have the
	// same ID and the higher revision, as after --force-new-cluster, so only a restart ends that.
	outvoted     bool
	clusterError string // why its cluster info cannot be read
}

func (m clusterRelation) foreign() bool { return !m.foreignSince.IsZero() }

// activeCluster is the cluster in use. It is the first one that answers, until findReplacement
// finds a better one.
type activeCluster struct {
	clusterInfo
	readyAt time.Time // when the last probe began that found one of its upstreams ready
}

// classify compares an upstream's new cluster info with the active cluster, and returns both
// updated. The upstream is foreign if it has another cluster ID, is behind, or was outvoted.
func (c activeCluster) classify(m clusterRelation, p clusterInfo, at time.Time,
) (activeCluster, clusterRelation) {
	if m.cluster == c.cluster && !m.foreign() && p.recreates(c.clusterInfo) {
		c.clusterInfo = p
	}
	if p.cluster != m.cluster || p.revision < m.revision {
		m.foreignSince = time.Time{}
	} else if m.foreign() {
		// Restarts raise the term, and do not make a cluster a restored one.
		p.newlyFounded = m.newlyFounded
	}
	m.outvoted = m.outvoted && m.foreign() && !p.restarted
	m.clusterInfo = p
	m.clusterReadAt = at
	m.clusterError = ""
	// minRevision is out of date if another cluster came into use during the probe.
	behind := p.revision < min(p.minRevision, c.revision)
	if c.cluster != "" && (p.cluster != c.cluster || behind || m.outvoted) {
		if !m.foreign() {
			m.foreignSince = at
		}
		return c, m
	}
	m.foreignSince = time.Time{}
	if p.revision >= c.revision {
		c.clusterInfo = p
	}
	return c, m
}

// unconfirmed says whether an upstream needs a second probe. The first probes run side by side, so
// a lower revision may be that of an earlier moment, or that of another cluster.
func (c activeCluster) unconfirmed(m clusterRelation) bool {
	return m.cluster != "" && !m.foreign() && m.minRevision == 0 && m.revision < c.revision
}

// findReplacement returns an upstream whose cluster is to be used from now on, if there is one.
// listed counts the upstreams in the list, and starting says that no client has got one yet.
func (c activeCluster) findReplacement(states []upstreamState, listed int, starting bool,
	now time.Time) (upstreamState, bool) {
	count := func(is func(upstreamState) bool) (n int) {
		for _, s := range states {
			if s.state.usable() && !s.removed && is(s) {
				n++
			}
		}
		return n
	}
	own := count(func(s upstreamState) bool { return !s.foreign() })
	i := slices.IndexFunc(states, func(s upstreamState) bool {
		if !s.foreign() || !s.state.usable() || s.removed {
			return false
		}
		theirs := count(func(o upstreamState) bool { return o.foreign() && o.cluster == s.cluster })
		// A cluster that has run beside the one in use is no restore of it. An apiserver, which shows no
		// revision, has the same UID after a restore.
		restored := s.revision > 0 && !s.newlyFounded &&
			c.readyAt.Before(s.foreignSince) && now.Sub(c.readyAt) >= restoreAfter
		return theirs > listed/2 || own == 0 && restored ||
			starting && (theirs > own || theirs == own && s.seniority > c.seniority)
	})
	if i < 0 {
		return upstreamState{}, false
	}
	return states[i], true
}

// mayBeNew says whether the cluster in use may have been founded beside the real one, on an empty
// disk: it looks like that, and a listed upstream has not shown its cluster.
func (c activeCluster) mayBeNew(states []*upstreamState, listed int) bool {
	shown := 0
	for _, s := range states {
		if !s.removed && (s.cluster != "" || s.clusterError != "") {
			shown++
		}
	}
	return c.neverShared && shown < listed
}

// whyNewClusterWaits is said of such a cluster.
const whyNewClusterWaits = "its cluster looks new, as after a start on an empty disk, and " +
	"another server has not responded yet: clients wait for it; if it is gone for good, remove it " +
	"from --servers"

// afterSwitch returns an upstream's relation once the cluster of chosen has come into use.
func (m clusterRelation) afterSwitch(chosen clusterRelation, now time.Time) clusterRelation {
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

// effectiveState returns an upstream as decide has to see it: Foreign if it is of another cluster,
// and Unknown at the start until its cluster is confirmed.
func (c activeCluster) effectiveState(s upstreamState, starting bool) upstreamState {
	switch {
	case s.foreign():
		if s.state.usable() {
			s.detail = c.explain(s.clusterInfo)
		}
		s.state = Foreign
	case starting && c.unconfirmed(s.clusterRelation):
		s.state = Unknown
	}
	return s
}

func (c activeCluster) explain(p clusterInfo) string {
	if p.cluster != c.cluster && p.newlyFounded {
		return fmt.Sprintf("it belongs to the cluster %s, which was started from an empty disk or from "+
			"a snapshot with almost no writes, and the cluster in use is %s", p.cluster, c.cluster)
	}
	if p.cluster != c.cluster {
		return fmt.Sprintf("it belongs to the cluster %s, and the cluster in use is %s", p.cluster,
			c.cluster)
	}
	if p.revision >= c.revision {
		return "a majority of the servers has different data under the same cluster ID"
	}
	return "its revision is below that of the cluster in use: " +
		"it was restarted from an empty disk or from a backup"
}

// clusters tracks the active cluster. The proxy and Check share it.
type clusters struct{ activeCluster }

// observe takes in the final result of a probe.
func (c *clusters) observe(s *upstreamState, r probeResult) {
	switch {
	case r.clusterInfo.cluster != "":
		c.activeCluster, s.clusterRelation = c.classify(s.clusterRelation, r.clusterInfo, r.at)
	case r.clusterError != "" && s.foreign():
		s.clusterError = r.clusterError
	case r.clusterError != "":
		s.clusterRelation = clusterRelation{clusterError: r.clusterError}
	}
	if r.state == Ready && !s.foreign() && r.began.After(c.readyAt) {
		c.readyAt = r.began
	}
}

// reselect changes the active cluster if findReplacement finds a better one, and says whether it
// has.
func (c *clusters) reselect(all []*upstreamState, listed int, starting bool, now time.Time) bool {
	states := make([]upstreamState, len(all))
	for i, s := range all {
		states[i] = *s
	}
	chosen, ok := c.findReplacement(states, listed, starting, now)
	if !ok {
		return false
	}
	c.activeCluster = activeCluster{chosen.clusterInfo, chosen.lastOKStart}
	for _, s := range all {
		s.clusterRelation = s.clusterRelation.afterSwitch(chosen.clusterRelation, now)
	}
	return true
}
