package force

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/readback"
)

// Order names the member in the record, if the record has not changed since Plan. It returns the
// order once a read has shown it (P1).
//
// Errors: ErrChanged, ErrUnknown, or of the arbiter's classes. ErrUnknown may have
// readback.ErrNotShown in its chain.
func (c Case) Order(ctx context.Context, r arbiter.Register, by string) (arbiter.Record, error) {
	for attempt := 1; ; attempt++ {
		order := c.newOrder(by)
		b, err := arbiter.Encode(order)
		if err != nil {
			return order, err
		}
		shownBy := func(s readback.State) bool {
			rec, err := arbiter.Decode(s.Value)
			return err == nil && descendsFrom(rec, order, by)
		}
		met, err := readback.Write{From: c.Version, Value: b, ShownBy: shownBy}.Do(ctx, r)
		next, again := c.pastNote(met, err)
		if !again || attempt == maxWrites {
			return order, c.orderError(met, err)
		}
		c = next
	}
}

// withoutCopy begins the reason of an order that leaves the backups alone. Every release keeps the
// reason when it carries an order out, and replaces it at the next one.
const withoutCopy = "forced without the copy by "

// IsWithoutCopy says whether the record's forced claim is to use the member's own data alone (P39).
func IsWithoutCopy(rec arbiter.Record) bool { return strings.HasPrefix(rec.Reason, withoutCopy) }

func (c Case) newOrder(by string) arbiter.Record {
	ref, _, _ := c.Reference()
	reason := fmt.Sprintf("forced by %s", by)
	if c.WithoutCopy {
		reason = withoutCopy + by
	}
	if c.Record.Survivor.ID != 0 {
		reason += fmt.Sprintf(" over %s of generation %d",
			formatMember(c.Record.Survivor), c.Record.Generation)
	}
	if c.Remade {
		reason += " after the loss of the record"
	}
	if ref != 0 {
		reason += fmt.Sprintf(", index %d", ref)
	}
	stamp := failover.Stamp{Nonce: arbiter.NewNonce(), Now: time.Now().UnixMilli()}
	last := c.Record
	last.Generation = max(last.Generation, c.Above)
	return failover.Force(last, c.Member, by, reason, stamp)
}

// descendsFrom says whether the order of the operator by was stored before rec. It may have been
// carried out or overridden since, which Await finds out.
func descendsFrom(rec, order arbiter.Record, by string) bool {
	if rec.ClaimNonce == order.ClaimNonce || carriesOut(rec, order) {
		return true
	}
	isOrder := func(h arbiter.HistoryEntry) bool {
		covers := h.First <= order.Generation && order.Generation <= h.Last
		return covers && h.By == by && h.Survivor == order.Survivor.ID
	}
	return rec.Generation > order.Generation && slices.ContainsFunc(rec.History[:], isOrder)
}

// orderError turns the error of the write, which has met this state, into one of Order's.
func (c Case) orderError(met readback.State, err error) error {
	if arbiter.Class(err) == arbiter.ErrUnknown {
		return fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	if !errors.Is(err, arbiter.ErrConflict) {
		return err
	}
	if now, err := arbiter.Decode(met.Value); err == nil && now.Generation > c.Record.Generation {
		return fmt.Errorf("%w: it now names %s, %s",
			ErrChanged, formatMember(now.Survivor), now.Reason)
	}
	return ErrChanged
}
