package nodeloss

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/clock"
	"twok/internal/kube"
	"twok/internal/release"
)

const (
	heartbeatInterval = time.Second
	// lastWordTimeout lets the API come back if the same shutdown has ended etcd.
	lastWordTimeout = 10 * time.Second
	// fromCache spares etcd, and works without a quorum.
	fromCache = "?resourceVersion=0"
)

// isChallenged says whether a node has to show that it is not stalled.
func isChallenged(n *corev1.Node) bool {
	stored, _ := noteOf[heartbeat](n, heartbeatAnnotation)
	challenge, has := noteOf[sign](n, challengeAnnotation)
	l, _ := noteOf[loss](n, lossAnnotation)
	return has && challenge.asksFor(stored) || l.Stalled && l.asksFor(stored)
}

// nextHeartbeat returns what a node's watcher has to write, if anything. own has no count.
func nextHeartbeat(n *corev1.Node, own heartbeat) (_ heartbeat, due bool) {
	stored, _ := noteOf[heartbeat](n, heartbeatAnnotation)
	own.Count = stored.Count
	due = own != stored
	if own.Stopped && isChallenged(n) { // a last word does not show that the node responds
		return own, due
	}
	asked, _ := noteOf[suspicions](n, suspicionsAnnotation)
	for _, e := range asked {
		due = due || !e.Reached && e.asksFor(stored)
	}
	l, hasLoss := noteOf[loss](n, lossAnnotation)
	own.Count++
	return own, due || isChallenged(n) || hasLoss && l.asksFor(stored)
}

// hangingHeartbeat keeps the count, so it is no answer to the challenge.
func hangingHeartbeat(n *corev1.Node) (_ heartbeat, due bool) {
	h, _ := noteOf[heartbeat](n, heartbeatAnnotation)
	challenge, has := noteOf[sign](n, challengeAnnotation)
	due = has && h.MayBeDown && h.Hangs != challenge.Renewed
	h.Hangs = challenge.Renewed
	return h, due
}

// selfTest runs one call of Config.Responds at a time, because nothing ends a wait for a disk.
type selfTest struct {
	result  chan error
	askedAt time.Time
}

func (t *selfTest) run(ctx context.Context, responds func(context.Context) error) error {
	isOutdated := len(t.result) > 0 && time.Since(t.askedAt) > 2*challengeTimeout
	t.askedAt = time.Now()
	if t.result == nil || isOutdated {
		result := make(chan error, 1)
		t.result = result
		go func() { result <- responds(ctx) }()
	}
	select {
	case err := <-t.result:
		t.result = nil
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(challengeTimeout - 2*heartbeatInterval):
		return errors.New("they do not respond")
	}
}

// keepHeartbeat answers suspicions until ctx ends, and then says that it has stopped. While nobody
// asks, it writes nothing.
func keepHeartbeat(ctx context.Context, cfg Config, bootID string, log *errorLog) {
	api := newWays(cfg.Ways)
	defer api.Close()
	own := heartbeat{Boot: bootID, Fences: cfg.FenceCommand != "",
		PowersOn: cfg.PowerOnCommand != "", Mode: cfg.Mode, StandIns: true,
		MayBeDown: cfg.MayBeDown, Version: release.Version}
	var test selfTest
	query := fromCache
	if len(cfg.Ways) > 1 { // no proxy sees to it that the cache of the own apiserver is current
		query = ""
	}
	timeout := promptTimeout
	beat := func(ctx context.Context) error {
		n, err := api.ownNode(ctx, cfg.Node, query)
		if err != nil {
			return err
		}
		next, due := nextHeartbeat(n, own)
		if isChallenged(n) && !own.Stopped && cfg.Responds != nil {
			err := test.run(ctx, cfg.Responds)
			// Afterwards, because the log may be on that disk.
			defer log.note("the test of the disk and the container runtime", err)
			if err != nil {
				next, due = hangingHeartbeat(n)
			}
		}
		if !due || ctx.Err() != nil {
			return nil
		}
		p := kube.PatchOf(kube.VersionOf(n))
		p.Annotate(heartbeatAnnotation, textOf(next))
		api.Timeout = timeout
		err = api.Patch(ctx, notesPath(cfg.Node), p)
		timeout = promptTimeout
		if errors.Is(err, context.DeadlineExceeded) { // it may have waited for a webhook
			timeout = kube.AdmissionTimeout
		}
		if err != nil && !kube.IsConflict(err) {
			api.change()
		}
		return err
	}
	const retryInterval = heartbeatInterval / 5
	for wait := time.Duration(0); clock.Sleep(ctx, wait); {
		err := beat(ctx)
		wait = heartbeatInterval
		if kube.IsConflict(err) {
			wait = retryInterval
		} else if ctx.Err() == nil {
			log.note("the heartbeat", err)
		}
	}
	own.Stopped = true
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWordTimeout)
	defer cancel()
	err := beat(ctx)
	for err != nil && clock.Sleep(ctx, retryInterval) {
		err = beat(ctx)
	}
	log.note("the last heartbeat", err)
}
