package nodeloss

import (
	"context"
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"twok/internal/kube"
)

const (
	// sideBySide is how many writes of one kind are under way at a time.
	sideBySide = 64
	// The back-off of a write that the API has rejected.
	firstRewrite = 500 * time.Millisecond
	lastRewrite  = 15 * time.Second
)

// executor carries acts out beside the loop, because a webhook may delay each write by half a
// minute (N9). It queues nothing: an act that has to wait is decided anew in the next round.
type executor struct {
	commands   *commands
	errors     *errorLog
	onDone     func()
	disconnect func([]netip.Addr) (int, error)

	running  sync.WaitGroup
	mu       sync.Mutex
	underWay map[types.UID]actKind
	// outdated has the version that the last write has replaced, or has found replaced. A view may be
	// older than that write.
	outdated map[types.UID]string
	failures map[actKey]failure
	done     []act // since the last call of takeDone
}

type failure struct {
	count   int
	retryAt time.Time
	err     error
}

func (e *executor) execute(ctx context.Context, api *kube.Client, acts []act) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgetAllBut(acts)
	counts := map[actKind]int{}
	for _, kind := range e.underWay {
		counts[kind]++
	}
	for _, a := range acts {
		uid := a.target()
		switch {
		case a.kind == startFence || a.kind == startPowerOn:
			e.commands.start(ctx, a.node, a.run)
			e.done = append(e.done, a)
		case a.kind == disconnect:
			e.running.Go(func() { e.closeConnections(a) })
		case e.underWay[uid] != "" || e.outdated[uid] == a.object.GetResourceVersion():
		case counts[a.kind] >= sideBySide || time.Now().Before(e.failures[a.key()].retryAt):
		default:
			counts[a.kind]++
			e.underWay[uid] = a.kind
			own := api.Fork()
			own.Timeout = kube.AdmissionTimeout
			e.running.Go(func() {
				defer own.Close()
				if err := write(ctx, own, a); ctx.Err() == nil {
					e.finish(a, err)
				}
			})
		}
	}
}

// closeConnections is not repeated after a failure, because the clients have their own timeouts.
func (e *executor) closeConnections(a act) {
	count, err := e.disconnect(a.addresses)
	e.errors.note("closing the connections to lost pods", err)
	if err == nil && count > 0 {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.done = append(e.done, a)
	}
}

func (e *executor) forgetAllBut(acts []act) {
	keys := map[actKey]bool{}
	objects := map[types.UID]bool{}
	for _, a := range acts {
		keys[a.key()] = true
		objects[a.target()] = true
	}
	maps.DeleteFunc(e.failures, func(key actKey, _ failure) bool { return !keys[key] })
	maps.DeleteFunc(e.outdated, func(uid types.UID, _ string) bool { return !objects[uid] })
}

func (e *executor) finish(a act, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.underWay, a.target())
	switch {
	case err == nil:
		e.done = append(e.done, a)
		e.onDone()
		fallthrough
	case kube.IsConflict(err), kube.StatusCode(err) == http.StatusNotFound:
		if a.kind != addStandIn { // its name keeps it from being created twice
			e.outdated[a.target()] = a.object.GetResourceVersion()
		}
		delete(e.failures, a.key())
	default:
		count := e.failures[a.key()].count + 1
		pause, _ := kube.Throttled(err)
		retryAt := time.Now().Add(max(pause, backOff(firstRewrite, lastRewrite, count)))
		e.failures[a.key()] = failure{count, retryAt, err}
		if count == 1 {
			e.errors.warn("the action "+string(a.kind)+", which will be retried,", err)
		}
	}
}

// rejected are the acts that have failed three times in a row, which a lost connection does not do.
func (e *executor) rejected() map[actKey]error {
	e.mu.Lock()
	defer e.mu.Unlock()
	rejected := map[actKey]error{}
	for key, f := range e.failures {
		if f.count >= 3 {
			rejected[key] = f.err
		}
	}
	return rejected
}

func (e *executor) takeDone() []act {
	e.mu.Lock()
	defer e.mu.Unlock()
	done := e.done
	e.done = nil
	return done
}
