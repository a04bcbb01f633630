package behind

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"twok/testing/lab"
)

// timestamps are the times at which something has succeeded.
type timestamps struct {
	mu  sync.Mutex
	all []time.Time
}

func (m *timestamps) add() { m.addAt(time.Now()) }

func (m *timestamps) addAt(t time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.all = append(m.all, t)
}

func (m *timestamps) count() int { return len(m.after(time.Time{})) }

func (m *timestamps) after(t time.Time) []time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.all), func(x time.Time) bool { return !x.After(t) })
}

// await waits for the first timestamp after a time.
func (m *timestamps) await(t testing.TB, what string, since time.Time) time.Time {
	t.Helper()
	lab.Until(t, what, func() bool { return len(m.after(since)) > 0 })
	return m.after(since)[0]
}

// longestGap is the longest time between two timestamps, of those gaps that end after a time.
func (m *timestamps) longestGap(since time.Time) (gap time.Duration) {
	all := m.after(time.Time{})
	for i := 1; i < len(all); i++ {
		if all[i].After(since) {
			gap = max(gap, all[i].Sub(all[i-1]))
		}
	}
	return gap
}

// group runs loops until it is stopped, or the test ends.
type group struct {
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

func newGroup(t testing.TB) *group {
	g := &group{}
	g.ctx, g.cancel = context.WithCancel(t.Context())
	t.Cleanup(g.stop)
	return g
}

// repeat calls f once in each period, or at once if the last call took longer.
func (g *group) repeat(period time.Duration, f func(context.Context)) {
	g.wg.Go(func() {
		for g.ctx.Err() == nil {
			next := time.After(period)
			f(g.ctx)
			select {
			case <-next:
			case <-g.ctx.Done():
			}
		}
	})
}

func (g *group) stop() {
	g.cancel()
	g.wg.Wait()
}
