package agent

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// Polls are numbered one by one, however long each takes: some are made at every tenth number only.
func TestPollsAreNumbered(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	want := 0
	new(poller).every(ctx, time.Millisecond, func(_ context.Context, n int) {
		if n != want {
			t.Errorf("poll %d has the number %d", want, n)
		}
		if want++; want == 5 {
			cancel()
		}
		time.Sleep(5 * time.Millisecond)
	})
}

// While the agent is idle, each probe of the other member brings a tick, with an answer or without.
// The end of the idle time brings the next poll at once, however long it was to wait.
func TestIdle(t *testing.T) {
	w := &poller{cfg: Config{Tick: time.Hour}, stateFile: &stateFile{}, idle: idleState{tick: make(chan struct{}, 1)}}
	if w.probeOther(t.Context(), 0); len(w.idle.tick) != 0 {
		t.Error("a tick beside those of the loop")
	}
	if !w.idle.set(true) || w.idle.set(true) {
		t.Error("the idle time begins once")
	}
	if w.probeOther(t.Context(), 0); len(w.idle.tick) != 1 {
		t.Error("a probe without an answer brought no tick")
	}
	synctest.Test(t, func(t *testing.T) {
		w := &poller{cfg: Config{Tick: time.Second}}
		w.idle.set(true)
		begun, polls := time.Now(), 0
		go w.every(t.Context(), time.Second, func(context.Context, int) { polls++ })
		synctest.Wait()
		w.idle.set(false)
		synctest.Wait()
		if polls != 2 || time.Now() != begun {
			t.Errorf("%d polls after %v, want 2 at once", polls, time.Since(begun))
		}
	})
}

// A tick follows each poll by a quarter of a tick, and a late tick is not followed by another at once.
func TestUntilTick(t *testing.T) {
	for now, want := range map[int64]int64{1000: 1125, 1024: 1125, 1025: 1125, 1075: 1125, 1076: 1225, 1099: 1225} {
		if got := now + untilTick(time.UnixMilli(now), 100*time.Millisecond).Milliseconds(); got != want {
			t.Errorf("at %d ms the next tick is at %d ms, want %d", now, got, want)
		}
	}
}
