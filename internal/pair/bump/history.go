package bump

import (
	"encoding/json"
	"fmt"
	"slices"

	"twok/arbiter"
)

// Key holds the [History] in etcd.
const Key = "/twok/forced"

const (
	// Stride is what each generation of the record adds to the revision.
	Stride = 10_000_000_000
	// Ceiling is what no bump reaches. lua-cjson, which APISIX uses, rounds numbers of 15 digits, so
	// that watches miss writes and compares fail.
	Ceiling = 100_000_000_000_000
	// LeastForRestore also covers the forced claims of a record that is lost, up to generation 99.
	LeastForRestore = 100 * Stride
	// From lateGeneration on a generation adds less, so that half a million fit below the ceiling.
	lateGeneration = 5000
	lateStride     = Stride / 100
)

// Claim is a forced claim.
type Claim struct {
	RecordID   string `json:"record"`
	Generation uint64 `json:"generation"`
}

// Bump is what one forced claim did to the revision. No revision lies between From and To.
type Bump struct {
	Claim
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Index and Term are those of the last entry of the claim's append.
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Copied is nil unless the claim has recovered writes of the overridden member.
	Copied *Copied `json:"copied,omitempty"`
}

// Copied is the last entry of another log that a forced claim has applied (P39).
type Copied struct {
	Index  uint64 `json:"index"`
	Term   uint64 `json:"term"`
	Member uint64 `json:"member,string"` // whose log that is
}

// History has the bumps that a key space went through, oldest first.
type History []Bump

// Decode reads the value of Key.
func Decode(value []byte) (History, error) {
	var h History
	if err := json.Unmarshal(value, &h); err != nil {
		return nil, fmt.Errorf("the value of %s: %w", Key, err)
	}
	reached := int64(0)
	for _, b := range h {
		if b.From < reached || b.To <= b.From {
			return nil, fmt.Errorf("the value of %s: a bump from %d to %d follows revision %d",
				Key, b.From, b.To, reached)
		}
		reached = b.To
	}
	return h, nil
}

// target is the revision to which a claim bumps a key space that is at the given one. That is the
// number of its writes plus the offset of the generation, however many bumps of this record
// came before. So of two histories the one with the higher generation is ahead.
func (h History) target(revision int64, c Claim) int64 {
	counted := uint64(0)
	if len(h) > 0 && h[len(h)-1].RecordID == c.RecordID {
		counted = h[len(h)-1].Generation
	}
	if c.Generation <= counted {
		return raised(revision, Stride)
	}
	return raised(revision, offset(c.Generation)-offset(counted))
}

// offset is what the forced claims up to a generation add together.
func offset(generation uint64) int64 {
	early := min(generation, lateGeneration)
	return int64(early*Stride + min(generation-early, Ceiling/lateStride)*lateStride)
}

// raised leaves a tenth of the room below the ceiling for writes, unless that is passed already.
func raised(revision, by int64) int64 {
	if room := Ceiling - revision; room > lateStride {
		by = min(by, room-room/10)
	}
	return revision + by
}

// ForRestore is a --bump-revision that takes any snapshot above the revisions that clients have
// seen. earlier is what restores have added since that snapshot.
func ForRestore(rec arbiter.Record, earlier int64) int64 {
	forced := rec.Generation
	if rec.History[0].First != 0 && !rec.Forced {
		forced = rec.History[0].First // the history may have dropped earlier claims
		for _, claim := range rec.History {
			if claim.Forced {
				forced = max(forced, claim.Last)
			}
		}
	}
	return raised(earlier, max(offset(forced)+Stride, LeastForRestore))
}

// To returns the bump that made a revision.
func (h History) To(revision int64) (Bump, bool) {
	i := slices.IndexFunc(h, func(b Bump) bool { return b.To == revision })
	if i < 0 {
		return Bump{}, false
	}
	return h[i], true
}

// Before is the revision that came before this one.
func (h History) Before(revision int64) int64 {
	if b, ok := h.To(revision); ok {
		return b.From
	}
	return revision - 1
}

// After is the revision that came after this one.
func (h History) After(revision int64) int64 {
	if i := slices.IndexFunc(h, func(b Bump) bool { return b.From == revision }); i >= 0 {
		return h[i].To
	}
	return revision + 1
}
