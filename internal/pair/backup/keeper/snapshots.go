package keeper

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/pair/backup"
	"twok/internal/pair/backup/logcopy"
	"twok/internal/pair/backup/objects"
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
		// At the lowest rate the upload is not what the arbiter suffers from, and has to end some time.
		_, err := k.round(ctx, attempt{rate: rate, yieldsToRecord: rate > k.Rate/8})
		switch {
		case errors.Is(err, errDisturbed): // the upload itself may have been the cause
			k.Log.Info("a snapshot is put off", zap.Error(err))
			rate = max(rate/2, k.Rate/8)
			retryAt = time.Now().Add(min(k.Interval/4, 10*time.Second))
		case errors.Is(err, backup.ErrNoKey): // shareKey reports that
			retryAt = time.Now().Add(leastRetry / 4)
		case ctx.Err() == nil:
			k.update(func() {
				k.storeErr.note(k.Log, err)
				if err != nil {
					listAt = time.Time{}
					retryAt = time.Now().Add(k.retryAfter(err, time.Since(k.storeErr.since)))
				} else if k.view.last != v.last {
					rate = min(rate+rate/4, k.Rate)
				}
			})
		}
	}
}

// retryAfter grows with the time for which the store has failed. It grows further for a full store,
// because that shows only after etcd has sent its whole database.
func (k *Keeper) retryAfter(err error, failedFor time.Duration) time.Duration {
	if errors.Is(err, objects.ErrFull) {
		return max(min(4*failedFor, k.Interval), leastRetry)
	}
	return max(min(failedFor, listInterval), leastRetry)
}

var errNoStanding = errors.New("this member accepts no writes, or is not bound to a record")

// attempt says how a snapshot is to be saved.
type attempt struct {
	rate           uint64
	isWanted       bool // whether or not it is due
	yieldsToRecord bool // it is given up if a read of the record fails
}

// SaveNow saves a snapshot whether or not one is due, at this rate.
func (k *Keeper) SaveNow(ctx context.Context, rate uint64) (backup.Item, error) {
	saved, err := k.round(ctx, attempt{rate: rate, isWanted: true, yieldsToRecord: true})
	if err == nil {
		k.update(func() {
			k.storeErr = failure{}
			err = k.expireErr.err
		})
	}
	return saved, err
}

// round lists the snapshots, and saves one if it is due by that listing.
func (k *Keeper) round(ctx context.Context, a attempt) (saved backup.Item, err error) {
	k.saving.Lock()
	defer k.saving.Unlock()
	standing := k.look().Standing
	if !standing.serves() {
		return saved, errNoStanding
	}
	ctx, cancel := k.while(ctx, func(s Standing) bool {
		hasLostRecord := standing.SeesRecord && !s.SeesRecord
		s.SeesRecord = standing.SeesRecord
		return s == standing && !(hasLostRecord && a.yieldsToRecord)
	})
	defer cancel()
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
	}()
	repo := k.repository()
	if err := k.list(ctx, standing); err != nil {
		return saved, err
	}
	if !a.isWanted && !k.look().isDue() {
		return saved, nil
	}
	from, err := k.source(standing)
	if err != nil {
		return saved, err
	}
	begin := time.Now()
	k.OnSaving(true)
	saved, err = repo.Save(ctx, from, backup.Limit(a.rate))
	k.OnSaving(false)
	if err == nil {
		k.update(func() {
			k.view.last = saved
			k.view.needsBase = false
		})
		k.Log.Info("saved a snapshot", zap.String("id", saved.ID()), zap.Int64("bytes", saved.Size),
			zap.Int64("revision", saved.Revision), zap.Duration("took", time.Since(begin)))
	}
	// Also after a failure, so that a lower --backup-keep makes room in a full store.
	if k.Standing().SeesRecord && ctx.Err() == nil {
		if expireErr := k.expire(ctx, standing); ctx.Err() == nil {
			k.update(func() { k.expireErr.note(k.Log, expireErr) })
		}
	}
	return saved, err
}

// list finds the newest snapshot. A lone member also sees whether its log still continues that,
// because somebody may have deleted a part.
func (k *Keeper) list(ctx context.Context, as Standing) error {
	folders := []backup.Folder{backup.Snapshots}
	if as.Alone {
		folders = append(folders, backup.Log)
	}
	items, err := k.repository().List(ctx, folders...)
	if err != nil {
		return err
	}
	items = backup.OfPair(items, as.Pair)
	var last backup.Item
	if whole := backup.WholeSnapshots(items); len(whole) > 0 {
		last = whole[len(whole)-1]
	}
	isBroken := as.Alone && last.Generation == as.Generation && !logcopy.Reaches(items, last)
	k.update(func() {
		k.view.last = last
		k.view.needsBase = k.view.needsBase || isBroken
	})
	return nil
}

func (k *Keeper) expire(ctx context.Context, by Standing) error {
	repo := k.repository()
	items, err := repo.List(ctx, backup.Snapshots, backup.Log)
	if err == nil {
		err = repo.Delete(ctx, backup.Expired(items, by.Origin, k.Keep))
	}
	if err != nil {
		return fmt.Errorf("older backups were not deleted: %w", err)
	}
	return nil
}
