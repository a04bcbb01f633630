package history

import (
	"maps"
	"slices"
	"time"
)

// Forced is a forced claim, which has given up the end of the history before it.
type Forced struct {
	Order uint64 `json:"order"` // the generation that the command has written
	// Kept is the last revision that the claim says it has kept, and Next the one that follows it.
	// Both are 0 if the run ended before the claim said so.
	Kept int64 `json:"kept"`
	Next int64 `json:"next"`
	// At is when the survivor was gone, by the history's clock.
	At int64 `json:"at"`
}

func (f Forced) gaveUp(revision int64) bool { return f.Kept < revision && revision < f.Next }

// Loss is how many acknowledged writes a claim has given up, and for how long before the survivor's
// end they were acknowledged.
func (f Forced) Loss(ops []Op) (writes int, lasted time.Duration) {
	for i := range ops {
		if o := &ops[i]; o.Wrote() && f.gaveUp(o.Revision) {
			writes++
			lasted = max(lasted, time.Duration(f.At-o.Return))
		}
	}
	return writes, lasted
}

// WithoutLoss is the history that must hold after its forced claim, if it has one. What was given
// up counts as refused. So each check also shows that the rest is exactly a prefix: nothing up to
// the kept revision is missing, and nothing after it is there.
func (h History) WithoutLoss() History {
	if h.Forced == nil {
		return h
	}
	f := *h.Forced
	h.Ops = slices.Clone(h.Ops)
	// A grant has no revision. It is kept for certain only if a kept write began after its answer.
	var lastKept int64
	for i := range h.Ops {
		if o := &h.Ops[i]; o.Wrote() && o.Revision <= f.Kept {
			lastKept = max(lastKept, o.Call)
		}
	}
	mayBeGone := map[int64]bool{}
	for i := range h.Ops {
		switch o := &h.Ops[i]; {
		case o.Outcome == OK && f.gaveUp(o.Revision):
			o.Outcome, o.Error = Failed, "given up by the forced claim"
		case o.Outcome == OK && o.Kind == Grant && o.Return >= lastKept && o.Call < f.At:
			o.Outcome = Unknown
			mayBeGone[o.Lease] = true
		case o.Outcome == Failed && mayBeGone[o.Lease]:
			o.Lease = 0
		}
	}
	h.Watches = maps.Clone(h.Watches)
	for site, events := range h.Watches {
		h.Watches[site] = slices.DeleteFunc(slices.Clone(events), func(e Event) bool { return f.gaveUp(e.Rev) })
	}
	return h
}
