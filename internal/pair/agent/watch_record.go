package agent

import (
	"context"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	etcdapi "twok/internal/etcd/api"
)

// readSoon has the record read at the next tick.
func (w *watcher) readSoon() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.readNow = true
}

// reachEach is how often the agent connects to the arbiter's store between two reads of the record.
const reachEach = 3 * time.Second

// reach connects to the arbiter's store. When that fails for the first time, or works again, the
// record is read at once, and the read says what is the case.
func (w *watcher) reach(ctx context.Context, dial func(context.Context) error, before error) error {
	one, cancel := context.WithTimeout(ctx, reachEach)
	defer cancel()
	now := dial(one)
	if (now == nil) != (before == nil) && ctx.Err() == nil {
		w.readSoon()
	}
	return now
}

// readNudge has the record read soon if a command says in etcd that it changed the record.
func (w *watcher) readNudge(ctx context.Context, _ int) {
	ctx, cancel := context.WithTimeout(ctx, w.cfg.callDeadline())
	defer cancel()
	get, err := w.local.Get(ctx, etcdapi.NudgeKey, clientv3.WithSerializable())
	if err != nil || len(get.Kvs) == 0 {
		return // the record is read all the same, only later
	}
	if v := string(get.Kvs[0].Value); v != w.lastNudge && strings.HasPrefix(v, etcdapi.RecordChanged) {
		w.lastNudge = v
		w.readSoon()
	}
}
