package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"twok/internal/clock"
	etcdprocess "twok/internal/etcd/process"
)

// ErrWrapped says that the command is a wrapper, and does not name etcd's data directory.
var ErrWrapped = errors.New("the command after -- is a wrapper that does not specify a " +
	"data directory")

// A Follower searches for an etcd that it has never seen at fastPollInterval, because an etcd whose
// member was removed runs only for a tenth of a second at a time. Otherwise it polls at
// pollInterval.
const (
	fastPollInterval = 100 * time.Millisecond
	pollInterval     = 2 * time.Second
)

// Follower finds an agent's etcd and keeps track of its settings. Safe for concurrent use.
type Follower struct {
	// Config is that of etcd, with an empty DataDir if none was given. With Argv etcd is supervised.
	Config etcdprocess.Config
	// LoadSaved returns the settings that etcd had when an agent last saw it, or nil.
	LoadSaved func(dataDir string) *Etcd

	mu    sync.Mutex
	etcd  etcdprocess.Etcd
	dir   []Setting // the data directory, if it was taken
	known *Etcd     // nil: etcd's settings are not known
	seen  bool      // known is from etcd itself, and not from a wrapper
	stale bool      // known is from the agent's state file
	given Access    // of the last Resolve
	last  Inherited // of the last Resolve, but for dir
}

// Found is an agent's etcd.
type Found struct {
	Etcd etcdprocess.Etcd
	Inherited
	ToSave *Etcd // for a later start; nil: nothing
}

// Resolve returns the etcd, which is the same at each call, and what to take from it. It fails only
// while the data directory is not known: with ErrWrapped, or an error of etcdprocess.FindLocal.
func (f *Follower) Resolve(ctx context.Context, given Access) (Found, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.given = given
	if err := f.open(ctx); err != nil {
		return Found{}, err
	}
	f.refresh(ctx)
	f.last = f.take()
	found := Found{Etcd: f.etcd, Inherited: f.last}
	found.Values.DataDir = f.Config.DataDir
	found.Taken = slices.Concat(f.dir, f.last.Taken)
	reaches := func(s Setting) bool { return s.Name != "election-timeout" }
	if f.seen && slices.ContainsFunc(f.last.Taken, reaches) {
		found.ToSave = f.known
	}
	return found, nil
}

// open finds the data directory, once.
func (f *Follower) open(ctx context.Context) (err error) {
	if f.etcd != nil {
		return nil
	}
	supervise := len(f.Config.Argv) > 0
	if f.Config.DataDir == "" {
		var l etcdprocess.Local
		if supervise {
			l, err = etcdprocess.Commanded(f.Config.Argv, f.Config.Env)
		} else {
			l, err = etcdprocess.FindLocal(ctx, "")
		}
		if err != nil {
			return err
		}
		if l.DataDir == "" {
			return ErrWrapped
		}
		f.learn(l)
		from := Of(l).source("data-dir")
		if !supervise {
			from += fmt.Sprintf(", process %d", l.PID)
		}
		f.Config.DataDir = l.DataDir
		f.dir = []Setting{{"data-dir", l.DataDir, from}}
	}
	if supervise {
		f.etcd, err = etcdprocess.NewSupervisor(f.Config)
	} else {
		f.etcd, err = etcdprocess.NewSignal(f.Config)
	}
	return err
}

// refresh reads etcd's settings, and says whether it could. The agent's checks report why not.
func (f *Follower) refresh(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	l, err := f.etcd.(etcdprocess.Describer).Describe(ctx)
	if err == nil {
		f.learn(l)
	}
	if !f.seen && !f.stale {
		old := f.LoadSaved(f.Config.DataDir)
		f.known = cmp.Or(old, f.known)
		f.stale = old != nil
	}
	return err == nil && !l.Wrapped
}

// learn saves a description of etcd. A wrapper's counts only while there is no better one.
func (f *Follower) learn(l etcdprocess.Local) {
	if e := Of(l); !l.Wrapped {
		f.known = &e
		f.seen = true
		f.stale = false
	} else if f.known == nil {
		f.known = &e
	}
}

func (f *Follower) take() Inherited {
	if f.known == nil {
		return Inherited{}
	}
	s := Take(*f.known, f.given)
	for i := range s.Taken {
		if f.stale {
			s.Taken[i].From += ", as it was last seen"
		}
	}
	return s
}

// Await returns when Resolve would give another result than at its last call, or when ctx ends.
func (f *Follower) Await(ctx context.Context) {
	var read etcdprocess.StartID
	for {
		changed, wait := f.changed(ctx, &read)
		if changed {
			return
		}
		if !clock.Sleep(ctx, wait) {
			return
		}
	}
}

// changed reads etcd's settings unless it has read those of this start.
func (f *Follower) changed(ctx context.Context, read *etcdprocess.StartID) (bool, time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.etcd == nil {
		return !errors.Is(f.open(ctx), etcdprocess.ErrNotRunning), fastPollInterval
	}
	needed := f.given.Client.URL == "" || f.given.Peer.URL == "" ||
		secure(f.given.Peer.URL) && f.given.Peer.CA == ""
	urgent := !f.seen && !f.stale && needed
	if p := f.etcd.Process(); (urgent || p.Running && p.StartID != *read) && f.refresh(ctx) {
		*read = p.StartID
	} else if urgent {
		return false, fastPollInterval
	} else if len(f.last.Problems) == 0 { // otherwise a file may have been put right
		return false, pollInterval
	}
	return !f.take().Same(f.last), pollInterval
}
