package endpoints

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/roundtrip"
)

// peerInterval is the time between two probes of another node.
const peerInterval = interval / 2

// peers probes the addresses of the other nodes. That never makes a slice ready.
type peers struct {
	cfg      Config
	onChange func() // an address has missed a probe, is lost, or answers again
	wg       sync.WaitGroup

	mu           sync.Mutex
	stops        map[netip.AddrPort]context.CancelFunc
	reachability map[netip.AddrPort]reachability
}

func newPeers(cfg Config, onChange func()) *peers {
	return &peers{cfg: cfg, onChange: onChange,
		stops:        map[netip.AddrPort]context.CancelFunc{},
		reachability: map[netip.AddrPort]reachability{},
	}
}

// setTargets probes these addresses from now on, until ctx ends.
func (p *peers) setTargets(ctx context.Context, targets []netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for target, stop := range p.stops {
		if !slices.Contains(targets, target) {
			stop()
			delete(p.stops, target)
		}
	}
	maps.DeleteFunc(p.reachability, func(target netip.AddrPort, _ reachability) bool {
		return !slices.Contains(targets, target)
	})
	for _, target := range targets {
		if p.stops[target] == nil {
			ctx, stop := context.WithCancel(ctx)
			p.stops[target] = stop
			p.wg.Go(func() { p.keepProbing(ctx, target) })
		}
	}
}

// stop waits for the probes, whose ctx has ended. Their results stay for the next setTargets.
func (p *peers) stop() {
	p.wg.Wait()
	clear(p.stops)
}

func (p *peers) results() map[netip.AddrPort]reachability {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.reachability)
}

func (p *peers) keepProbing(ctx context.Context, target netip.AddrPort) {
	c := probeClient(p.cfg, target)
	defer c.Close()
	var meter roundtrip.Meter
	for was := p.results()[target]; ctx.Err() == nil; {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, meter.Timeout(p.cfg.ProbeTimeout))
		_, err := c.Do(limited, http.MethodGet, "/livez?exclude=etcd", nil)
		cancel()
		now := reachability{everReached: was.everReached}
		switch {
		case err == nil || kube.StatusCode(err) != 0:
			now.lastProbeOK = true
			now.everReached = true
			meter.Add(time.Since(began))
		case stateOf(err) == Unready:
			now.misses = was.misses + 1
		}
		if errors.Is(err, context.DeadlineExceeded) {
			meter.Miss()
		}
		p.mu.Lock()
		if ctx.Err() == nil {
			p.reachability[target] = now
		}
		p.mu.Unlock()
		if now.suspect() != was.suspect() || now.lost() != was.lost() {
			p.onChange()
		}
		was = now
		daemon.Sleep(ctx, peerInterval-time.Since(began))
	}
}
