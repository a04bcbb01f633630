package bind

import (
	"context"
	"errors"
	"fmt"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/readback"
)

// Retire replaces the record that a pair has left by one that nobody can claim by, forced or not
// (P3). The pair's token has to name presentID, the record in present. wasLeft says by its ID
// whether another record of this cluster is one to retire.
//
// retired is false without an error if former holds nothing to retire.
func Retire(ctx context.Context, former, present arbiter.Register,
	presentID string, wasLeft func(id string) bool) (retired bool, err error) {
	stored, version, err := former.Read(ctx)
	if err != nil || !version.Exists() {
		return false, err
	}
	old, err := arbiter.Decode(stored)
	if err != nil {
		return false, nil // nobody claims by it, and it may be somebody else's
	}
	now, err := readPresent(ctx, present, presentID)
	switch {
	case err != nil:
		return false, err
	case old.ClusterID != now.ClusterID, old.ID == now.ID:
		return false, nil
	case failover.IsRetired(old):
		return true, nil
	case !wasLeft(old.ID):
		return false, nil
	}
	stamp := failover.Stamp{Nonce: arbiter.NewNonce(), Now: time.Now().UnixMilli()}
	value, err := arbiter.Encode(failover.Retired(now, arbiter.NewID(), stamp))
	if err != nil {
		return false, err
	}
	isRetired := func(s readback.State) bool {
		rec, err := arbiter.Decode(s.Value)
		return err == nil && failover.IsRetired(rec)
	}
	_, err = readback.Write{From: version, Value: value, ShownBy: isRetired}.Do(ctx, former)
	return err == nil, err
}

func readPresent(ctx context.Context, present arbiter.Register, id string) (arbiter.Record, error) {
	stored, _, err := present.Read(ctx)
	var rec arbiter.Record
	if err == nil {
		rec, err = arbiter.Decode(stored)
	}
	if err == nil && rec.ID != id {
		err = errors.New("the pair is not bound to it")
	}
	if err != nil {
		return rec, fmt.Errorf("the present record: %w", err)
	}
	return rec, nil
}
