package agent

import (
	"context"
	"testing"
	"time"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/failover"
	"twok/internal/pair/statefile"
)

// A read that times out is a failure of the survivor, and one that the agent cancels is not.
func TestCanceledReadBlamesNobody(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	expired, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	for ctx, searches := range map[context.Context]int{canceled: 0, expired: 1} {
		cfg := Config{DataDir: t.TempDir(), Dialer: &etcdapi.Dialer{}}
		a := &Agent{executor: newExecutor(cfg.Default(), noHooks{}),
			search: survivorSearch{requests: make(chan error, 1)}}
		var err error
		if a.stateFile, _, err = statefile.Load(cfg.DataDir); err != nil {
			t.Fatal(err)
		}
		err = a.readSurvivorList(ctx, &failover.Event{})
		if err == nil || len(a.search.requests) != searches {
			t.Errorf("%v: %v, and %d searches; want %d", ctx.Err(), err, len(a.search.requests), searches)
		}
	}
}
