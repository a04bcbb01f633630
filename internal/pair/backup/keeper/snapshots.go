package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/pair/backup"
)

const (
	// listInterval is how soon a member knows of the other's snapshot, or that its own way to the
	// store has failed, which it would need after a takeover.
	listInterval = 5 * time.Minute
	leastRetry   = 2 * time.Second
)

func (k *Keeper) keepSchedule(ctx context.Context) {
	var listAt, retryAt time.Time
	var listedAs Standing
	rate := k.Rate
	for clock.Sleep(ctx, 2*poll) {
		v := k.look()
		isStale := v.now.After(listAt) || v.Pair != listedAs.Pair
		if !v.serves() || v.now.Before(retryAt) || !isStale && !v.isDue() {
			continue
		}
		listAt = v.now.Add(min(listInterval, k.Interval/4))
		listedAs = v.Standing
		_, err := k.round(ctx, rate, view.isDue)
		switch {
		case errors.Is(err, errDisturbed): // the upload itself may have been the cause
			rate = max(rate/2, k.Rate/8)
			retryAt = time.Now().Add(min(k.Interval/4, 10*time.Second))
		case errors.Is(err, backup.ErrNoKey): // shareKey reports that
			retryAt = time.Now().Add(leastRetry / 4)
		case ctx.Err() == nil:
			k.update(func() {
				k.storeErr.note(k.Log, err)
				if err != nil {
					listAt = time.Time{}
					retryAt = time.Now().Add(min(max(time.Since(k.storeErr.since), leastRetry), listInterval))
				} else if k.view.last != v.last {
					rate = min(rate+rate/4, k.Rate)
				}
			})
		}
	}
}

// SaveNow saves a snapshot whether or not one is due, at this rate.
func (k *Keeper) SaveNow(ctx context.Context, rate uint64) (backup.Item, error) {
	saved, err := k.round(ctx, rate, func(view) bool { return true })
	if err == nil {
		k.update(func() { k.storeErr = failure{} })
	}
	return saved, err
}

// round lists the snapshots, and saves one if it is due by that listing.
func (k *Keeper) round(ctx context.Context, rate uint64,
	isDue func(view) bool) (saved backup.Item, err error) {
	k.saving.Lock()
	defer k.saving.Unlock()
	standing := k.look().Standing
	if !standing.serves() {
		return saved, errors.New("this member accepts no writes, or is not bound to a record")
	}
	ctx, cancel := k.while(ctx, func(s Standing) bool { return s == standing })
	defer cancel()
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
	}()
	repo := k.repository()
	items, err := repo.List(ctx, backup.Snapshots)
	if err != nil {
		return saved, err
	}
	whole := backup.WholeSnapshots(backup.OfPair(items, standing.Pair))
	k.update(func() { k.view.last = slices.Concat([]backup.Item{{}}, whole)[len(whole)] })
	if !isDue(k.look()) {
		return saved, nil
	}
	from, err := k.source(standing)
	if err != nil {
		return saved, err
	}
	begin := time.Now()
	saved, err = repo.Save(ctx, from, backup.Limit(rate))
	if err == nil {
		k.update(func() {
			k.view.last = saved
			k.view.needsBase = false
		})
		k.Log.Info("saved a snapshot", zap.String("id", saved.ID()), zap.Int64("bytes", saved.Size),
			zap.Int64("revision", saved.Revision), zap.Duration("took", time.Since(begin)))
	}
	// Also after a failure, so that a lower --backup-keep makes room in a full store.
	if standing.SeesRecord && ctx.Err() == nil {
		if expireErr := k.expire(ctx, standing); err == nil && ctx.Err() == nil {
			err = expireErr
		}
	}
	return saved, err
}

func (k *Keeper) expire(ctx context.Context, by Standing) error {
	repo := k.repository()
	items, err := repo.List(ctx, backup.Snapshots, backup.Log)
	if err == nil {
		err = repo.Delete(ctx, backup.Expired(items, by.Origin, k.Keep))
	}
	if err != nil {
		return fmt.Errorf("the snapshot is saved, but older ones were not deleted: %w", err)
	}
	return nil
}
