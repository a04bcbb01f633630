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
	// spare are the clients of writes that were answered, for those of the next round. None is kept
	// for longer, because an idle connection may lead to the apiserver that is lost next.
	spare []*kube.Client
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
			own := e.takeClient(api)
			e.running.Go(func() {
				err := write(ctx, own, a)
				e.release(own, err)
				if ctx.Err() == nil {
					e.finish(a, err)
				}
			})
		}
	}
}

func (e *executor) takeClient(api *kube.Client) (own *kube.Client) {
	// The loop may have left the apiserver of a spare client.
	for len(e.spare) > 0 && api.URL() != "" && e.spare[0].URL() != api.URL() {
		e.spare[0].Close()
		e.spare = e.spare[1:]
	}
	if len(e.spare) == 0 {
		own = api.Fork()
		own.Timeout = kube.AdmissionTimeout
		return own
	}
	own = e.spare[0]
	e.spare = e.spare[1:]
	return own
}

// release drops a client after a failure, because the loop may have found a better way by now.
func (e *executor) release(own *kube.Client, err error) {
	if err != nil && !kube.IsConflict(err) {
		own.Close()
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.spare = append(e.spare, own)
}

func (e *executor) closeSpare() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, own := range e.spare {
		own.Close()
	}
	e.spare = nil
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
