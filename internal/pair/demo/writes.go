package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"

	etcdapi "twok/internal/etcd/api"
)

const prefix = "/demo/"

// write is a write that was acknowledged.
type write struct {
	key          string
	revision     int64
	site         *site
	began, ended time.Time
}

// writes records the results of clients that write at either member all the time, each key once.
type writes struct {
	stop    context.CancelFunc
	clients sync.WaitGroup
	started int // clients so far

	mu      sync.Mutex
	acked   []write
	unknown int // writes without an answer, which may be there or not
}

// start starts clients, which write until the next audit.
func (w *writes) start(ctx context.Context, sites [2]*site) {
	ctx, w.stop = context.WithCancel(ctx)
	for range 8 {
		client := w.started
		w.started++
		w.clients.Go(func() { w.run(ctx, sites, client) })
	}
}

func (w *writes) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked)
}

func (w *writes) run(ctx context.Context, sites [2]*site, client int) {
	for n, at := 0, client%2; ctx.Err() == nil; n++ {
		x := write{key: fmt.Sprintf("%s%d/%d", prefix, client, n), site: sites[at], began: time.Now()}
		try, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		resp, err := x.site.client.Put(try, x.key, "")
		cancel()
		w.mu.Lock()
		if err != nil {
			w.unknown++
			at = 1 - at
		} else {
			x.revision = resp.Header.Revision
			x.ended = time.Now()
			w.acked = append(w.acked, x)
		}
		w.mu.Unlock()
		time.Sleep(10 * time.Millisecond)
	}
}

// firstSince is the first acknowledged write that began after a moment. (One that began before may
// have been committed before, and be answered only now.)
func (w *writes) firstSince(moment time.Time) (write, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.acked, func(x write) bool { return x.began.After(moment) })
	if i < 0 {
		return write{}, false
	}
	return w.acked[i], true
}

// findings are those of an audit, about all writes so far.
type findings struct {
	acked, unknown, lost int
	equal                bool // the hashes
}

func (f findings) String() string {
	return fmt.Sprintf("%d acknowledged, %d unknown, %d lost, hashes equal %t",
		f.acked, f.unknown, f.lost, f.equal)
}

// audit stops the clients, checks each acknowledged write at both members, and compares hashes.
// It is an error if that cannot be done, or if the members are not two voters.
func (w *writes) audit(ctx context.Context, sites [2]*site) (findings, error) {
	w.stop()
	w.clients.Wait()
	lost := map[string]bool{}
	var revision int64
	var hashes [2]etcdapi.Hash
	for i, s := range sites {
		// A linearizable read is answered from the member's own data, once it has all of them.
		all, err := s.client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
		if err != nil {
			return findings{}, fmt.Errorf("read the keys of %s: %w", s.name, err)
		}
		list, err := s.client.MemberList(ctx)
		if err != nil {
			return findings{}, fmt.Errorf("list the members at %s: %w", s.name, err)
		}
		if m := list.Members; len(m) != 2 || m[0].IsLearner || m[1].IsLearner {
			return findings{}, fmt.Errorf("the members at %s are not two voters: %v", s.name, m)
		}
		has := map[string]int64{}
		for _, kv := range all.Kvs {
			has[string(kv.Key)] = kv.ModRevision
		}
		for _, x := range w.acked {
			if has[x.key] != x.revision {
				lost[x.key] = true
			}
		}
		if i == 0 {
			revision = all.Header.Revision
		}
		hashes[i], err = new(etcdapi.Dialer).HashKV(ctx, s.url(peerPort), all.Header.ClusterId, revision)
		if err != nil {
			return findings{}, err
		}
	}
	return findings{len(w.acked), w.unknown, len(lost), hashes[0].Hash == hashes[1].Hash}, nil
}

// unavailable says whether etcd could not answer just then, as in an election on a busy machine.
// That says nothing about the writes.
func unavailable(err error) bool {
	e, ok := errors.AsType[rpctypes.EtcdError](err)
	return ok && e.Code() == codes.Unavailable
}
