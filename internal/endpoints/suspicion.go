package endpoints

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"twok/internal/suspicion"
)

// This file keeps the entries of package suspicion in the slices. Each publisher lists in its own
// slice the nodes that it does not reach, each with that node's heartbeat counter. The list stays
// as it is for as long as the node is not reached, so a partial partition costs two writes, however
// long it lasts.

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

func answerTimeout(v view) time.Duration { return suspicion.AnswerTimeout(v.localHealth.roundTrip) }

// observeSuspicions records since when each one is open. The time also begins anew after the local
// server has failed.
func (h history) observeSuspicions(v view) history {
	if v.localHealth.failing() {
		h.suspicions = suspicion.Open{}
	}
	open := map[string]string{}
	for _, s := range v.slices {
		if s.managedByTwok() && s.ready() && suspected(s, v.slices) {
			open[s.Meta.Name] = s.suspicion()
		}
	}
	h.suspicions = h.suspicions.Observe(open, v.at, v.at, answerTimeout(v))
	return h
}

// mustAnswer says whether this node's slice is suspected, and the server has passed a probe since.
// An older probe may be from before a shutdown, and the answer would keep a dead node published.
func (r *round) mustAnswer() bool {
	since, isOpen := r.suspicions.Since(r.ownSlice.Meta.Name)
	return isOpen && !r.localHealth.passedAt.Before(since)
}

// answerNeedsProbe says whether this node's slice is suspected, and no probe has passed since.
func (r *round) answerNeedsProbe() bool {
	since, isOpen := r.suspicions.Since(r.ownSlice.Meta.Name)
	return isOpen && r.localHealth.passedAt.Before(since)
}

// unreached returns the entries that this node's slice should have.
func (r *round) unreached() (entries []string) {
	for _, s := range r.others() {
		probes := r.reachability[s.target()]
		entry := r.ownSlice.entryFor(s)
		if entry == "" && probes.Suspect() && s.ready() {
			entry = s.suspicion()
		}
		if entry != "" && !probes.LastProbeOK {
			entries = append(entries, entry)
		}
	}
	return entries
}

// unanswered says whether a slice's node is dead, and else how long it still has for its answer.
func (r *round) unanswered(s slice) (overdue bool, left time.Duration) {
	var peers []suspicion.Peer
	for _, o := range where(r.others(), slice.ready) {
		peers = append(peers, suspicion.Peer{Reachability: r.reachability[o.target()],
			Suspects: o.entryFor(s) != ""})
	}
	return r.suspicions.Dead(s.Meta.Name, r.reachability[s.target()], peers)
}
