package maintain

import (
	"errors"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/internal/pair/failover"
)

// The record changes just when the command gives up. The command must not call the survivor
// drained, and must not take back a drain that has begun or that is somebody else's.
func TestGivingUpLeavesOtherDrainsAlone(t *testing.T) {
	const a, b = 0xa, 0xb
	for name, c := range map[string]struct {
		leaving   uint64
		claimed   bool
		confirmed uint64
		want      End
	}{
		"an agent was faster":          {b, true, 0, NotRemoved},
		"an agent is done":             {b, true, 9, Done},
		"the other member is to leave": {a, false, 0, Undone},
		"the other member is drained":  {a, true, 9, Undone},
	} {
		t.Run(name, func(t *testing.T) {
			rec := failover.Create("rec", 7, failover.Stamp{Nonce: "first", Now: 1})
			rec.Generation, rec.Survivor.ID, rec.ClaimNonce = 4, a+b-c.leaving, "claim"
			rec.ClaimEnd = arbiter.Position{Index: 4, Term: 2}
			rec.Fork = arbiter.Position{Index: 5, Term: 3}
			rec.History[0] = arbiter.HistoryEntry{First: 4, Last: 4, Survivor: rec.Survivor.ID,
				Fork: rec.Fork, At: 1}
			rec.Leaving, rec.Drain = c.leaving, c.claimed
			if c.confirmed != 0 {
				rec.Confirmed = arbiter.Position{Index: c.confirmed, Term: 3}
			}
			reg := arbitertest.NewMemory().Client()
			data, err := arbiter.Encode(rec)
			if err = errors.Join(err, reg.CompareAndSwap(t.Context(), arbiter.Absent, data)); err != nil {
				t.Fatal(err)
			}
			d := Drain{Register: reg, Timeout: time.Minute, OnStep: func(string) {}}
			waited, werr := d.await(t.Context(), Outcome{ID: b}, time.Now())
			undone, uerr := d.cancelOrder(t.Context(), Outcome{ID: b})
			if werr != nil || uerr != nil || waited.End != c.want || undone.End != c.want {
				t.Errorf("waiting ends in %d (%v), taking back in %d (%v); want %d",
					waited.End, werr, undone.End, uerr, c.want)
			}
			if now, err := d.read(t.Context()); err != nil || now.Leaving != c.leaving {
				t.Errorf("the drain was taken back: %+v, %v", now, err)
			}
		})
	}
}
