package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"twok/testing/lab"
)

// defaultClient has these sites' addresses and no other setting.
func (p *pair) defaultClient(sites ...string) *clientv3.Client {
	p.Helper()
	cfg := clientv3.Config{Logger: zap.NewNop()}
	for _, site := range sites {
		cfg.Endpoints = append(cfg.Endpoints, p.Site(site).ClientURL)
	}
	c, err := clientv3.New(cfg)
	p.Must(err)
	p.Cleanup(func() { p.Check(c.Close()) })
	return c
}

// watch returns a watch that the member has set up.
func (p *pair) watch(ctx context.Context, c *clientv3.Client, key string) clientv3.WatchChan {
	p.Helper()
	w := c.Watch(ctx, key, clientv3.WithCreatedNotify())
	if r := <-w; !r.Created {
		p.Fatalf("watch %s: %v", key, r.Err())
	}
	return w
}

// event reads a watch until an event has this value.
func (p *pair) event(w clientv3.WatchChan, value string) {
	p.Helper()
	if err := untilEvent(w, value); err != nil {
		p.Fatalf("the watch waits for %q: %v", value, err)
	}
}

// untilEvent skips other events, because a watch that reconnects before its first event may get the
// one of the revision at which it was opened.
func untilEvent(w clientv3.WatchChan, value string) error {
	for r := range w {
		if r.Err() != nil {
			return r.Err()
		}
		for _, e := range r.Events {
			if string(e.Kv.Value) == value {
				return nil
			}
		}
	}
	return errors.New("the watch has ended")
}

// TestWhatClientsSee has each statement of docs/clients.md about clients without the proxy.
func TestWhatClientsSee(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		const gap, lockTTL, shortTTL = 6 * time.Second, 10, 2
		p := start(t, minor, func(c *lab.Config) { c.ClaimAfter, c.HeadStart = gap, gap })
		ctx, stays := p.WaitContext(), p.LeaderSite()
		loses := lab.Other(stays)
		winner, loser := p.defaultClient(stays), p.defaultClient(loses)
		briefly := func(call func(context.Context) error) error {
			ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			return call(ctx)
		}
		_, err := winner.Put(ctx, "/k", "before")
		p.Must(err)
		_, err = loser.Get(ctx, "/k")
		p.Must(err)
		atWinner, atLoser := p.watch(ctx, winner, "/k"), p.watch(ctx, loser, "/k")
		needLeader := []clientv3.WatchChan{p.watch(clientv3.WithRequireLeader(ctx), loser, "/k"),
			p.watch(clientv3.WithRequireLeader(ctx), winner, "/k")}
		lock, err := winner.Grant(ctx, lockTTL) // its holder is gone: nobody renews it
		p.Must(err)
		granted := time.Now()
		short, err := concurrency.NewSession(winner, concurrency.WithTTL(shortTTL))
		p.Must(err)
		lasting, err := concurrency.NewSession(winner, concurrency.WithTTL(3*int(gap.Seconds())))
		p.Must(err)

		p.CutLink()
		for _, w := range needLeader {
			if r := <-w; !errors.Is(r.Err(), rpctypes.ErrNoLeader) {
				t.Errorf("a watch with WithRequireLeader ends with %v", r.Err())
			}
		}
		p.WaitForWrite("a write by the survivor")
		if got := p.record().Survivor.Name; got != stays {
			t.Fatalf("%s took over", got)
		}
		_, err = winner.Put(ctx, "/k", "after")
		p.Must(err)
		p.event(atWinner, "after")

		left, err := winner.TimeToLive(ctx, lock.ID)
		p.Must(err)
		if due := lockTTL - int64(time.Since(granted).Seconds()); left.TTL <= due+2 {
			t.Errorf("the lease has %d s left, and %d s without a new start of its TTL", left.TTL, due)
		}
		select {
		case <-short.Done():
		default:
			t.Error("a session whose TTL is below the gap lives on")
		}
		select {
		case <-lasting.Done():
			t.Error("a session whose TTL is above the gap has ended")
		default:
		}

		stale, err := loser.Get(ctx, "/k", clientv3.WithSerializable())
		if err != nil || string(stale.Kvs[0].Value) != "before" {
			t.Errorf("a serializable read at the loser: %v, %v", stale, err)
		}
		if briefly(func(ctx context.Context) error { _, err := loser.Get(ctx, "/k"); return err }) == nil {
			t.Error("the loser answers a linearizable read")
		}
		put := func(ctx context.Context) error { _, err := loser.Put(ctx, "/lost", "x"); return err }
		if briefly(put) == nil {
			t.Error("the loser acknowledges a write")
		}
		select {
		case r := <-atLoser:
			t.Errorf("a plain watch at the loser is not silent: %v, %v", r.Events, r.Err())
		default:
		}

		p.HealLink()
		p.wholeAndAudited()
		// The watch goes on without a gap, unless it reached the member while that was a learner.
		err = untilEvent(atLoser, "after")
		if err != nil && !strings.Contains(err.Error(), "not supported for learner") {
			t.Errorf("the watch at the loser after the rejoin: %v", err)
		}
		p.Must(lasting.Close())
	})
}

// The TTL that docs/clients.md names outlasts a renewal that hangs at the lost leader, whenever in
// its cycle the site is lost.
func TestSessionOutlastsLostLeader(t *testing.T) {
	long(t)
	p := start(t, "3.7", func(c *lab.Config) {
		c.Timing = lab.Default
		c.AgentFlags = append(c.AgentFlags, "--takeover", "live", "--claim-after", "1s")
	})
	lost := p.LeaderSite()
	const enough = 15
	sessions := map[int][]*concurrency.Session{}
	for range 8 { // through a third of the longest TTL
		for _, ttl := range []int{6, 9, 12, enough} {
			c, err := p.Site(lab.Other(lost)).Client() // one client would renew all in one stream
			p.Must(err)
			defer c.Close()
			s, err := concurrency.NewSession(c, concurrency.WithTTL(ttl))
			p.Must(err)
			sessions[ttl] = append(sessions[ttl], s)
		}
		time.Sleep(enough * time.Second / 3 / 8)
	}
	p.CutLink()
	p.Must(p.Site(lost).Kill())
	p.WaitForWrite("a write by the survivor")
	time.Sleep((enough + 2) * time.Second)
	for ttl, all := range sessions {
		ended := 0
		for _, s := range all {
			select {
			case <-s.Done():
				ended++
			default:
			}
		}
		t.Logf("with a TTL of %d s, %d of %d sessions have ended", ttl, ended, len(all))
		if ttl == enough && ended > 0 {
			t.Fail()
		}
	}
}
