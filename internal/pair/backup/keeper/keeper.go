package keeper

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/pair/backup"
	"twok/internal/pair/backup/logcopy"
	"twok/internal/pair/backup/objects"
)

// Settings are the agent's settings for backups.
type Settings struct {
	URL      string        // empty: no backups
	Store    objects.Store // of URL
	Interval time.Duration
	Keep     int
	Rate     uint64 // bytes a second; zero: any
}

// Defaults has the default of each setting.
func Defaults() Settings { return Settings{Interval: time.Hour, Keep: 12, Rate: 5_000_000} }

// Keeper makes the backups of one member, under one set of settings.
type Keeper struct {
	Settings
	DataDir  string
	Client   *clientv3.Client
	Standing func() Standing
	Log      *zap.Logger
	// OnSaving is called when the work on a snapshot begins, and when it ends.
	OnSaving func(bool)

	// saving is held while a snapshot is saved, so that there is one at a time.
	saving sync.Mutex

	mu   sync.Mutex
	key  *backup.Key // nil: this member lacks the pair's key
	view view
	// copiedAt is when the member's database last was as the copy of the log has it.
	copiedAt                             time.Time
	keyErr, storeErr, expireErr, copyErr failure
}

// Run returns some time after ctx has ended, or never if a directory's mount hangs.
func (k *Keeper) Run(ctx context.Context) {
	var g sync.WaitGroup
	g.Go(func() { k.shareKey(ctx) })
	g.Go(func() { k.keepSchedule(ctx) })
	g.Go(func() { k.copyLog(ctx) })
	g.Wait()
}

// poll is how soon a keeper notices that its standing has changed.
const poll = 250 * time.Millisecond

// look brings the view up to date, and returns it.
func (k *Keeper) look() view {
	standing := k.Standing()
	k.mu.Lock()
	defer k.mu.Unlock()
	v := &k.view
	v.now = time.Now()
	v.interval = k.Interval
	if !v.serves() {
		v.servesSince = v.now
	}
	if !v.Alone {
		v.aloneSince = v.now
	}
	if !v.HasLearner {
		v.learnerSince = v.now
	}
	if !v.LacksRecord {
		v.lacksSince = v.now
	}
	v.Standing = standing
	v.needsBase = v.needsBase && v.Alone
	if v.serves() && v.last.Pair != v.Pair {
		v.last = backup.Item{}
	}
	return *v
}

// update changes the fields that mu guards.
func (k *Keeper) update(change func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	change()
}

// source is ErrNoKey while the member lacks the pair's key.
func (k *Keeper) source(s Standing) (backup.Source, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.key == nil {
		return backup.Source{}, fmt.Errorf("this member has no key yet: %w", backup.ErrNoKey)
	}
	return backup.Source{Origin: s.Origin, DataDir: k.DataDir, Client: k.Client, Key: *k.key}, nil
}

func (k *Keeper) repository() backup.Repository { return backup.Repository{Store: k.Store} }

func (k *Keeper) shareKey(ctx context.Context) {
	sharing := backup.Sharing{DataDir: k.DataDir, OnGiven: func(member string) {
		k.Log.Warn("gave the backup key to a member", zap.String("id", member))
	}}
	for wait := poll; clock.Sleep(ctx, wait); {
		s := k.Standing()
		if !s.serves() {
			wait = poll
			continue
		}
		call, cancel := context.WithTimeout(ctx, 5*time.Second)
		key, err := sharing.Round(call, k.Client, s.Member)
		cancel()
		k.update(func() {
			k.keyErr.note(k.Log, err)
			wait = 2 * time.Second
			if err == nil {
				k.key = &key
			} else if errors.Is(err, backup.ErrNoKey) { // any other error leaves the key as good as it was
				k.key = nil
				wait = poll
			}
		})
	}
}

// copyInterval bounds what the destruction of a lone member loses, apart from one upload.
const copyInterval = time.Second

func (k *Keeper) copyLog(ctx context.Context) {
	for clock.Sleep(ctx, poll) {
		if s := k.Standing(); s.Alone {
			k.copyWhileAlone(ctx, s.Origin)
		}
	}
}

func (k *Keeper) copyWhileAlone(ctx context.Context, origin backup.Origin) {
	ctx, cancel := k.while(ctx, func(s Standing) bool { return s.Alone && s.Origin == origin })
	defer cancel()
	sender := logcopy.Sender{Repository: k.repository(), Limit: backup.Limit(k.Rate)}
	defer sender.Close() // of files that were only read
	defer k.update(func() { k.copyErr = failure{} })
	for wait := time.Duration(0); clock.Sleep(ctx, wait); {
		begin := time.Now()
		wait = copyInterval
		from, err := k.source(Standing{Origin: origin})
		if err != nil || k.look().needsBase { // the key and the snapshot report their own failures
			wait = poll
			continue
		}
		err = sender.Send(ctx, from)
		if ctx.Err() != nil {
			return
		}
		k.update(func() {
			k.view.needsBase = k.view.needsBase || errors.Is(err, logcopy.ErrNoBase)
			k.copyErr.note(k.Log, err)
			if err == nil {
				k.copiedAt = begin
				wait -= time.Since(begin)
			} else if !k.view.needsBase { // an attempt may read the whole WAL
				wait = min(max(time.Since(k.copyErr.since)/4, poll), 10*time.Second)
			}
		})
	}
}

// errDisturbed ends a context of while.
var errDisturbed = errors.New("the backup was given up, because the pair's state has changed")

// while returns a context that ends when the standing no longer passes a test.
func (k *Keeper) while(ctx context.Context, holds func(Standing) bool) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for clock.Sleep(ctx, 50*time.Millisecond) {
			if !holds(k.Standing()) {
				cancel(errDisturbed)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
