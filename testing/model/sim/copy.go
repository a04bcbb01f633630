package sim

import (
	"math/rand/v2"
	"slices"
	"strconv"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// diskCopy is a copy of a member's disk that somebody starts elsewhere, where it reaches the
// arbiter and no member.
type diskCopy struct {
	due  int
	data failover.Data
}

// claimByCopies starts the copies that are due. One whose data allow it claims, and leads alone;
// what it writes then is not compared with anything.
func (w *world) claimByCopies() {
	w.copies = slices.DeleteFunc(w.copies, func(c diskCopy) bool {
		if c.due > w.now {
			return false
		}
		g, whole := &w.reg, w.whole()
		if _, why := failover.Eligible(g.rec, c.data, g.rec.Generation); why != failover.None {
			return true
		}
		w.nonce++
		next := failover.Claim(g.rec, c.data, "no leader", failover.Stamp{Nonce: "n" + strconv.FormatUint(w.nonce, 10), Now: int64(w.now+1) * 100})
		next.Confirmed = next.Fork
		if _, err := arbiter.Encode(next); err != nil {
			w.violation("the copy's claim cannot be encoded: %v", err)
			return true
		}
		g.swap(g.version(), next)
		if whole {
			w.copied++
		}
		w.logRecord(g.rec)
		return true
	})
}

// checkTakeBack checks a claim that is made without the locks: it takes back the record, which only a
// copy may have claimed (P16). A claim that is given back is another matter (P21).
func (w *world) checkTakeBack(a *failover.Action) {
	for _, s := range w.sites[:2] {
		if a.Record.WholeGeneration == 0 && a.Prev == w.reg.version() && slices.Contains(s.a.own.Nonces[:], w.reg.rec.ClaimNonce) {
			w.violation("the claim that %s made is taken back", s.name)
		}
	}
}

// drawCopies is draw with copies of disks, from a stream of their own: the schedules of draw stay
// what they are.
func drawCopies(seed uint64, steps int) schedule {
	s := draw(seed, steps)
	r := rand.New(rand.NewPCG(seed, 0xc0b1e5))
	for range 1 + r.IntN(2) {
		s.events = append(s.events, event{r.IntN(steps), "copy", []int{two(r), r.IntN(3) / 2 * r.IntN(60)}})
	}
	slices.SortStableFunc(s.events, func(a, b event) int { return a.at - b.at })
	return s
}
