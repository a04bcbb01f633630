package settings

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"twok/internal/clock"
	etcdprocess "twok/internal/etcd/process"
)

// hiddenInterval is the time between two searches for an etcd that runs and cannot be read.
const hiddenInterval = 30 * time.Second

// Optional follows the local etcd for `twok leader`, which also works where it cannot see that
// process. What was taken stays while etcd is down. Safe for concurrent use.
type Optional struct {
	mu    sync.Mutex
	err   error // why the last search found no etcd
	given Access
	pid   int
	etcd  *etcdprocess.Local
	last  Inherited
}

// Resolve returns what to take from etcd, which may be nothing, and why no etcd is seen now.
func (o *Optional) Resolve(ctx context.Context, given Access) (s Inherited, unseen error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.given = given
	o.last = o.find(ctx)
	return o.last, o.err
}

// Await returns when Resolve would give another result than at its last call, or when ctx ends.
func (o *Optional) Await(ctx context.Context) {
	for changed, wait := false, pollInterval; !changed; changed, wait = o.changed(ctx) {
		if !clock.Sleep(ctx, wait) {
			return
		}
	}
}

// changed searches for etcd unless the one that was read still runs.
func (o *Optional) changed(ctx context.Context) (bool, time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	runs := o.pid != 0 && !errors.Is(syscall.Kill(o.pid, 0), syscall.ESRCH)
	if runs && len(o.last.Problems) == 0 { // otherwise a file may have been put right
		return false, pollInterval
	}
	changed := !o.find(ctx).Same(o.last)
	if runs || o.err != nil && !errors.Is(o.err, etcdprocess.ErrNotRunning) {
		return changed, hiddenInterval
	}
	return changed, pollInterval
}

func (o *Optional) find(ctx context.Context) Inherited {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	dir := o.given.DataDir
	if dir == "" && o.etcd != nil {
		dir = o.etcd.DataDir // while it restarts, another etcd of this machine may be the only one
	}
	if dir == "" && errors.Is(o.err, etcdprocess.ErrSeveral) {
		return Inherited{}
	}
	var l etcdprocess.Local
	l, o.err = etcdprocess.FindLocal(ctx, dir)
	if o.err == nil {
		o.etcd = &l
	}
	o.pid = l.PID
	if o.etcd == nil {
		return Inherited{}
	}
	return ForLeader(*o.etcd, o.given)
}

// ForLeader is Take for `twok leader`. It takes nothing from an etcd that has none of its ports at
// the given client URL, because that URL leads to another one.
func ForLeader(l etcdprocess.Local, given Access) (s Inherited) {
	e := Of(l)
	own := strings.TrimSuffix(given.Client.URL, "/")
	atPort := func(u *url.URL) bool { return strings.HasSuffix(own, ":"+u.Port()) }
	if l.OtherNetwork || own != "" && !slices.ContainsFunc(parse(e.Client.Listen), atPort) {
		return s
	}
	e.Election = 0
	s = Take(e, given)
	for _, u := range parse(l.Flags.ListenHTTPURLs) {
		port, err := strconv.Atoi(u.Port())
		if err == nil && given.MetricsPort == 0 {
			s.Values.MetricsPort = port
			s.list("metrics-port", u.Port(), e.source("listen-client-http-urls"))
			break
		}
	}
	return s
}
