package agent

import "time"

// toldTimeout is all that the disk may add to the notifier's start, and to its stop.
const toldTimeout = 3 * time.Second

type toldStore interface {
	load() (toldState, error)
	save(toldState) error
}

// toldKeeper uses the disk in the background, because a disk that hangs has to be reported too.
type toldKeeper struct {
	loaded chan toldState
	newest chan toldState // of size one, and only the notifier sends
	done   chan struct{}
}

func keepTold(store toldStore, warn func(string, error)) toldKeeper {
	k := toldKeeper{make(chan toldState, 1), make(chan toldState, 1), make(chan struct{})}
	go func() {
		defer close(k.done)
		stored, err := store.load()
		warn("earlier notifications may be repeated", err)
		k.loaded <- stored
		for s := range k.newest {
			err := store.save(s)
			warn("a restart may repeat or lose notifications", err)
		}
	}()
	return k
}

// stored succeeds once, when the disk has responded.
func (k toldKeeper) stored(patience time.Duration) (s toldState, ok bool) {
	if len(k.loaded) > 0 {
		return <-k.loaded, true
	}
	select {
	case s = <-k.loaded:
		return s, true
	case <-time.After(patience):
		return s, false
	}
}

// offer replaces a state that is not saved yet, and never waits.
func (k toldKeeper) offer(s toldState) {
	select {
	case <-k.newest:
	default:
	}
	k.newest <- s
}

func (k toldKeeper) close() {
	close(k.newest)
	select {
	case <-k.done:
	case <-time.After(toldTimeout):
	}
}
