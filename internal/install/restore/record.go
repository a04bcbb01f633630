package restore

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/bump"
	"twok/internal/pair/failover"
	"twok/internal/pair/force"
	"twok/internal/pair/recordtext"
	"twok/internal/pair/statefile"
	"twok/internal/ui"
)

// This file decides which record a restore goes on with, and whether it may. It does no I/O.

// evidence is what remains of the cluster that is replaced.
type evidence struct {
	record   arbiter.Record    // zero: the store has none
	token    failover.Token    // in this machine's data
	seen     map[string]uint64 // by this machine's agent
	isSingle bool              // this machine's etcd is of no pair
	// These are the highest that a member or a backup shows.
	revision   int64
	generation uint64
}

// recordID names this pair's record, or is empty. Only the store and this machine count, because a
// clone has the same snapshots.
func (e evidence) recordID() string {
	return cmp.Or(e.record.ID, force.Local{Token: e.token, Seen: e.seen}.RecordID())
}

// checkRecord refuses a record under which no agent would carry out the order.
func (e evidence) checkRecord() error {
	rec := e.record
	switch why := failover.Suspended(rec); {
	case rec.ID == "":
	case failover.IsRetired(rec):
		return ui.Hint(errors.New(recordtext.Retired), recordtext.RetiredRemedy)
	case why != failover.None:
		return ui.Hint(fmt.Errorf("the record is %s", why), why.Remedy())
	case e.token.Present && e.token.Cluster != rec.ClusterID && e.seen[rec.ID] == 0:
		return ui.Hint(fmt.Errorf("this machine's data belongs to cluster %s, but the record to %s",
			arbiter.FormatID(e.token.Cluster), arbiter.FormatID(rec.ClusterID)), "check --arbiter")
	}
	return nil
}

// succession is how the restored data follow what is replaced.
type succession struct {
	record     arbiter.Record // that the order follows. Zero: there is no order.
	isRemade   bool           // the store has lost it, or its newest state
	generation uint64         // that the order exceeds
	revision   int64
}

// succeed plans a restore. hasStore says that an arbiter is set. newID is a record's.
func (e evidence) succeed(s snapshotFacts, hasStore bool, newID string) succession {
	rec := e.record
	seen := max(e.token.Generation, slices.Max(append(slices.Collect(maps.Values(e.seen)), 0)))
	past := bump.Restore{Revision: s.revision, History: s.bumps, Seen: max(e.revision, s.revision),
		Record: bump.Claim{Generation: max(seen, s.token.Generation, e.generation)}}
	cluster := cmp.Or(rec.ClusterID, e.token.Cluster, s.token.Cluster)
	if !hasStore || cluster == 0 || rec.ID == "" && e.isSingle {
		return succession{revision: past.Least()}
	}
	isOwn := s.token.RecordID == rec.ID
	isOlder := rec.Generation < e.seen[rec.ID] || isOwn && rec.Generation < s.token.Generation ||
		e.token.RecordID != rec.ID && rec.Generation < e.token.Generation
	next := succession{record: rec, isRemade: rec.ID == "" || isOlder}
	if next.isRemade {
		// Under the snapshot's ID, a clone would take the original's backups for its own.
		next.record = failover.Remade(cmp.Or(e.recordID(), newID), cluster,
			max(past.Record.Generation, rec.Generation), failover.Stamp{Now: time.Now().UnixMilli()})
	} else if isOwn {
		past.Record.RecordID = rec.ID
	}
	if past.Record.RecordID != "" {
		past.Record.Generation = 0 // its own record has counted all since the snapshot
	}
	past.Record.Generation = max(past.Record.Generation, next.record.Generation)
	next.generation, next.revision = past.ForRecord()
	return next
}

// otherMember is the voter that keeps the restored member from a quorum. It has the other site's
// peer URLs, because the agent takes them from the member list.
func otherMember(m machine, rec arbiter.Record) etcdapi.Member {
	var known []etcdapi.Member
	known = append(known, m.site.Other...)
	if all := strings.Fields(rec.Peers); slices.ContainsFunc(m.self.PeerURLs, rec.HasPeer) {
		own := statefile.Site{PeerURLs: m.self.PeerURLs}
		known = append(known, etcdapi.Member{PeerURLs: own.WithoutOwn(all)})
	}
	for _, name := range slices.Sorted(maps.Keys(m.initial)) {
		if name != m.self.Name {
			known = append(known, etcdapi.Member{Name: name, PeerURLs: m.initial[name]})
		}
	}
	isOwn := func(url string) bool { return slices.Contains(m.self.PeerURLs, url) }
	other := etcdapi.Member{PeerURLs: []string{"http://127.0.0.1:0"}} // nothing can listen there
	if i := slices.IndexFunc(known, func(k etcdapi.Member) bool {
		return len(k.PeerURLs) > 0 && !slices.ContainsFunc(k.PeerURLs, isOwn)
	}); i >= 0 {
		other = known[i]
	}
	if other.Name == "" || other.Name == m.self.Name {
		other.Name = "other-than-" + m.self.Name
	}
	return other
}

// leading returns force.ErrAlive if a member of the cluster may accept writes. cluster is zero if
// it is not known.
func leading(answers []etcdapi.Answer, cluster uint64) error {
	for _, a := range answers {
		switch {
		case etcdapi.Denied(a.Err): // only an etcd with a leader checks a password
			return fmt.Errorf("%w: an etcd answers at %s, %w", force.ErrAlive, a.URL, force.ErrAnonymous)
		case cluster != 0 && a.Cluster != cluster:
		case a.Leader != 0 && !a.Learner: // a learner does not notice that its leader is gone
			return fmt.Errorf("%w: the member at %s has a leader", force.ErrAlive, a.URL)
		}
	}
	return nil
}

// byRestore begins the author of an order.
const byRestore = "restore by "

// isQuiet says whether a watch could show nothing. Nobody writes after an order that has no data.
// The record's age says nothing, because this machine's clock may be wrong (P20).
func isQuiet(rec arbiter.Record) bool {
	return rec.ID == "" ||
		failover.Ordered(rec, rec.Survivor.ID) && strings.Contains(rec.Reason, byRestore)
}

// isNeeded says whether the record shows that no other member can write without this one.
func isNeeded(rec arbiter.Record, self uint64) bool {
	if rec.WholeGeneration == rec.Generation {
		return self != 0 && slices.Contains(rec.WholeMembers[:], self)
	}
	return self != 0 && rec.Survivor.ID == self && !rec.Forced
}
