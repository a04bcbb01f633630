package keeper

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"twok/internal/pair/agentreport"
	"twok/internal/pair/backup"
	"twok/internal/pair/backup/logcopy"
	"twok/internal/pair/backup/objects"
	"twok/internal/redact"
	"twok/internal/ui"
)

// Page explains each problem.
const Page = "docs/backup.md"

// failure is an error that lasts. The zero value is none.
type failure struct {
	err            error
	since, shownAt time.Time
}

// note keeps an error's text for a minute, because each new text is a write of the report to etcd.
func (f *failure) note(log *zap.Logger, err error) {
	now := time.Now()
	if err == nil {
		*f = failure{}
		return
	}
	if f.since.IsZero() {
		f.since = now
	}
	if now.Sub(f.shownAt) < time.Minute {
		f.err = cmp.Or(f.err, err)
		return
	}
	f.err = err
	// Each start and each election makes a call fail, and a new member has to wait for the key.
	if now.Sub(f.since) >= time.Second && !errors.Is(err, backup.ErrNoKey) ||
		now.Sub(f.since) >= copyPatience {
		f.shownAt = now
		log.Warn("backups fail", zap.Error(err))
	}
}

// after is the error if it has lasted that long.
func (f failure) after(d time.Duration, now time.Time) error {
	if now.Sub(f.since) < d {
		return nil
	}
	return f.err
}

// copyPatience is how far the copy of the log may lag before that is a problem.
const copyPatience = 10 * time.Second

// Status is what the agent says of its backups.
func (k *Keeper) Status() agentreport.Backup {
	v := k.look()
	k.mu.Lock()
	defer k.mu.Unlock()
	b := agentreport.Backup{SnapshotAt: v.last.Time.UTC(), URL: redact.URLs(k.URL),
		IntervalMS: k.Interval.Milliseconds(), Keep: k.Keep, Rate: k.Rate}
	if k.key != nil {
		b.Key = k.key.ID()
	}
	if v.LacksRecord && v.now.Sub(v.lacksSince) >= time.Minute {
		b.Problem = "no backups are made, because this member has not read its own record"
		b.Remedy = "follow the member's reason; " + Page
	}
	if !v.serves() {
		return b
	}
	err := cmp.Or(k.keyErr.after(copyPatience, v.now), k.storeErr.err, k.expireErr.err)
	if v.Alone {
		lag := min(v.now.Sub(k.copiedAt), v.now.Sub(v.aloneSince))
		b.CopyLagMS = lag.Milliseconds()
		b.CopiesLog = lag < copyPatience && k.copiedAt.After(v.aloneSince.Add(-time.Second))
		if lag >= copyPatience {
			err = fmt.Errorf("the newest writes have no second copy: %w",
				cmp.Or(err, k.copyErr.err, errors.New("the upload is slower than the writes")))
		}
	}
	if err == nil && v.isOverdue() {
		err = errors.New("a snapshot is overdue")
	}
	if err != nil {
		b.Problem = ui.OneLine(err.Error())
		b.Remedy = RemedyFor(err)
	}
	return b
}

// RemedyFor says what to do about an error of a keeper.
func RemedyFor(err error) string { return remedyFor(err) + "; " + Page }

func remedyFor(err error) string {
	switch {
	case errors.Is(err, logcopy.ErrNoBase):
		return "wait for the snapshot from which the copy goes on, or run `twok backup now`"
	case errors.Is(err, errDisturbed), errors.Is(err, errNoStanding):
		return "see `twok status`, and try again"
	case errors.Is(err, backup.ErrNoKey):
		return "start the other member's agent with --backup, or run `twok backup key --set FILE` " +
			"with the saved key, or `twok backup key --new`"
	case errors.Is(err, objects.ErrFull):
		return "give the store more room, lower --backup-keep, or run `twok backup delete`"
	}
	return cmp.Or(ui.HintOf(err), "check the store of --backup, the link to it, and --backup-rate")
}
