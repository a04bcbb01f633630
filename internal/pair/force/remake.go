package force

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// Vouched is what only the operator can know if the record is lost.
const Vouched = "You confirm that the other member is not running, and that it will not start " +
	"again with its data. Without the record twok can neither verify that nor report which writes " +
	"are lost. If that member comes back with the old arbiter or with none, it can accept writes " +
	"too, until its agent reads the new record."

// RecordFor returns the record that an order for the local member follows, if the pair's own one
// may be lost (P18). stored is what the key holds, or nil. remade is false if that will do.
//
// Errors: ErrMember, or that of arbiter.Decode for a value that may be somebody else's.
func RecordFor(local Local, stored []byte) (rec arbiter.Record, remade bool, err error) {
	if local.TokenErr != nil {
		return rec, false, fmt.Errorf("%w: %w", ErrMember, local.TokenErr)
	}
	id := local.RecordID()
	if id == "" {
		return rec, false, fmt.Errorf("%s was never bound to a record: %w", local.Dir, ErrMember)
	}
	seen := max(local.Token.Generation, local.Tail.Generation, local.Seen[id])
	rec, err = arbiter.Decode(stored)
	switch {
	case len(bytes.TrimSpace(stored)) == 0:
	case errors.Is(err, arbiter.ErrGarbage) && bytes.Contains(stored, []byte(id)):
	case err != nil, rec.ClusterID != local.Cluster, rec.ID == id && rec.Generation >= seen:
		return rec, false, err // Plan refuses another cluster's
	default:
		seen = max(seen, rec.Generation)
	}
	for _, generation := range local.Seen {
		seen = max(seen, generation)
	}
	next := failover.Remade(id, local.Cluster, seen, failover.Stamp{Now: time.Now().UnixMilli()})
	next.WrittenAt = rec.WrittenAt // a recent write is a sign of life
	return next, true, nil
}

// RecordID names the record of the last token in the log, or else the newest one that the agent
// has read.
func (l Local) RecordID() string {
	var newest string
	for id, generation := range l.Seen {
		if cmp.Or(cmp.Compare(generation, l.Seen[newest]), cmp.Compare(id, newest)) > 0 {
			newest = id
		}
	}
	return cmp.Or(l.Tail.RecordID, l.Token.RecordID, newest)
}

// NeedsRemake says whether the local member's agent would refuse an order in this record of its
// cluster, which was rolled back or has replaced the member's own one.
func (l Local) NeedsRemake(rec arbiter.Record) bool {
	elsewhere := l.Token.RecordID != "" && l.RecordID() != rec.ID
	return elsewhere || rec.Generation+1 < max(l.Token.Generation, l.Seen[rec.ID])
}
