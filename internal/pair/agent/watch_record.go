package agent

import (
	"context"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	etcdapi "twok/internal/etcd/api"
)

// requestRecordRead has the record read at the next tick.
func (p *poller) requestRecordRead() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readNow = true
}

// reachInterval is how often the agent connects to the arbiter's store between two reads of the
// record.
const reachInterval = 3 * time.Second

// probeArbiter connects to the arbiter's store. When that fails for the first time, or works again,
// the record is read at once, and that read decides what the core sees.
func (p *poller) probeArbiter(ctx context.Context, dial func(context.Context) error,
	before error) error {
	one, cancel := context.WithTimeout(ctx, reachInterval)
	defer cancel()
	now := dial(one)
	if (now == nil) != (before == nil) && ctx.Err() == nil {
		p.requestRecordRead()
	}
	return now
}

// readNudge has the record read soon if a command says in etcd that it changed the record.
func (p *poller) readNudge(ctx context.Context, _ int) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.callTimeout())
	defer cancel()
	get, err := p.local.Get(ctx, etcdapi.NudgeKey, clientv3.WithSerializable())
	if err != nil || len(get.Kvs) == 0 {
		return // the record is read all the same, only later
	}
	if v := string(get.Kvs[0].Value); v != p.lastNudge && strings.HasPrefix(v, etcdapi.RecordChanged) {
		p.lastNudge = v
		p.requestRecordRead()
	}
}
