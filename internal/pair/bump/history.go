package bump

import (
	"encoding/json"
	"fmt"
	"slices"
)

// Key holds the [History] in etcd.
const Key = "/twok/forced"

const (
	// Stride is what each generation of the record adds to the revision.
	Stride = 10_000_000_000
	// limit is half of 2^53, up to which JSON's numbers are exact. The other half is left for writes.
	limit = 1 << 52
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
// number of its writes plus Stride times the generation, however many bumps of this record came
// before. So of two histories the one with the higher generation is ahead.
func (h History) target(revision int64, c Claim) int64 {
	counted := uint64(0)
	if len(h) > 0 && h[len(h)-1].RecordID == c.RecordID {
		counted = h[len(h)-1].Generation
	}
	if c.Generation <= counted || c.Generation-counted > uint64(max(limit-revision, 0)/Stride) {
		return revision + Stride
	}
	return revision + int64(c.Generation-counted)*Stride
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
