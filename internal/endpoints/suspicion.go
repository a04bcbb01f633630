package endpoints

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A dead node cannot withdraw its slice. So each publisher probes the other nodes, and lists in its
// own slice those that it does not reach, each with that node's heartbeat counter. Such an entry is
// a suspicion. A node that lives answers it by raising its counter. The list stays as it is for as
// long as the node is not reached, so a partial partition costs two writes, however long it lasts.

// baseAnswerTimeout is how long a node has for its answer, beside the time of the links: one round
// that has just begun, and the next one.
const baseAnswerTimeout = 2 * interval

// reachability is what the probes of another node's address say.
type reachability struct {
	lastProbeOK bool
	misses      int // in a row
	// everReached is set once a probe was answered. An address that never was may be behind a firewall
	// that lets pods through.
	everReached bool
}

// suspect is enough to ask the node for an answer, which costs it one write. So the time for that
// answer runs while the next probe does.
func (r reachability) suspect() bool { return r.everReached && r.misses > 0 }

func (r reachability) lost() bool { return r.everReached && r.misses >= probeThreshold }

// target is what pods connect to. It is not valid for a slice that is malformed.
func (s slice) target() netip.AddrPort {
	address, err := netip.ParseAddr(s.address())
	if err != nil || len(s.Ports) == 0 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(address, uint16(s.Ports[0].Port))
}

func (s slice) list(key string) []string {
	return strings.FieldsFunc(s.Meta.Annotations[key], func(r rune) bool { return r == ',' })
}

// suspicion is the entry that asks a slice's publisher for an answer.
func (s slice) suspicion() string {
	return s.Meta.Name + "=" + s.Meta.Annotations[heartbeatAnnotation]
}

// entryFor returns the slice's entry about another one, answered or not, or "".
func (s slice) entryFor(other slice) string {
	for _, entry := range s.list(suspicionsAnnotation) {
		if strings.HasPrefix(entry, other.Meta.Name+"=") {
			return entry
		}
	}
	return ""
}

// suspected says whether a ready slice has an entry about s that is not answered.
func suspected(s slice, all []slice) bool {
	return slices.ContainsFunc(all, func(o slice) bool {
		return o.managedByTwok() && o.ready() && o.entryFor(s) == s.suspicion()
	})
}

func answerTimeout(v view) time.Duration { return baseAnswerTimeout + 10*v.localHealth.roundTrip }

// observeSuspicions records since when each one is open. The time begins anew after the API or the
// local server has failed, because then nobody may have been able to answer.
func (h history) observeSuspicions(v view) history {
	before := h.suspicions
	if v.localHealth.failing() || v.at.Sub(h.slicesReadAt) > answerTimeout(v) {
		before = nil
	}
	h.suspicions = map[string]trackedValue{}
	for _, s := range v.slices {
		if s.managedByTwok() && s.ready() && suspected(s, v.slices) {
			h.suspicions[s.Meta.Name] = before[s.Meta.Name].observe(s.suspicion(), v.at)
		}
	}
	h.slicesReadAt = v.at
	return h
}

// mustAnswer says whether this node's slice is suspected, and the server has passed a probe since.
// An older probe may be from before a shutdown, and the answer would keep a dead node published.
func (r *round) mustAnswer() bool {
	open, ok := r.suspicions[r.ownSlice.Meta.Name]
	return ok && !r.localHealth.passedAt.Before(open.since)
}

// answerNeedsProbe says whether this node's slice is suspected, and no probe has passed since.
func (r *round) answerNeedsProbe() bool {
	open, ok := r.suspicions[r.ownSlice.Meta.Name]
	return ok && r.localHealth.passedAt.Before(open.since)
}

// unreached returns the entries that this node's slice should have.
func (r *round) unreached() (entries []string) {
	for _, s := range r.others() {
		probes := r.reachability[s.target()]
		entry := r.ownSlice.entryFor(s)
		if entry == "" && probes.suspect() && s.ready() {
			entry = s.suspicion()
		}
		if entry != "" && !probes.lastProbeOK {
			entries = append(entries, entry)
		}
	}
	return entries
}

// unanswered says whether nobody reaches a node, and it has not answered in time. A node that is
// reached from here and does not list it vouches for it, because in a partial partition the node's
// own publisher may need some seconds to find another apiserver. left is the time that the
// node still has for its answer, or zero.
func (r *round) unanswered(s slice) (overdue bool, left time.Duration) {
	open, ok := r.suspicions[s.Meta.Name]
	if !ok || !r.reachability[s.target()].lost() {
		return false, 0
	}
	left = answerTimeout(r.view) - r.at.Sub(open.since)
	if left > 0 {
		return false, left
	}
	vouchedFor := slices.ContainsFunc(r.others(), func(o slice) bool {
		return o.ready() && r.reachability[o.target()].misses < probeThreshold && o.entryFor(s) == ""
	})
	return !vouchedFor, 0
}
