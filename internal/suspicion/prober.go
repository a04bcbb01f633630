package suspicion

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"twok/internal/clock"
	"twok/internal/roundtrip"
)

// ErrInconclusive marks the error of a probe that has failed for a reason on this machine.
var ErrInconclusive = errors.New("the probe is inconclusive about the other node")

// Probe asks one address. One goroutine uses it.
type Probe interface {
	// Ask returns nil for any answer.
	Ask(context.Context) error
	Close()
}

// Prober probes addresses side by side. Its fields may change only while no address is probed.
type Prober struct {
	Open func(netip.AddrPort) Probe
	// Interval is the time between two probes of an address.
	Interval func(netip.AddrPort) time.Duration
	Timeout  time.Duration // of one probe; on a slow link it is longer
	OnChange func()        // an address has missed a probe, is lost, or answers again

	running sync.WaitGroup
	mu      sync.Mutex
	stops   map[netip.AddrPort]context.CancelFunc
	results map[netip.AddrPort]Reachability
}

// SetTargets probes these addresses from now on, until ctx ends. Those of reached have answered an
// earlier process.
func (p *Prober) SetTargets(ctx context.Context, targets []netip.AddrPort,
	reached ...netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	stops := map[netip.AddrPort]context.CancelFunc{}
	results := map[netip.AddrPort]Reachability{}
	for _, target := range targets {
		r := p.results[target]
		r.EverReached = r.EverReached || slices.Contains(reached, target)
		results[target] = r
		if stops[target] != nil {
			continue
		}
		stops[target] = p.stops[target]
		delete(p.stops, target)
		if stops[target] == nil {
			ctx, stop := context.WithCancel(ctx)
			stops[target] = stop
			p.running.Go(func() { p.keepProbing(ctx, target) })
		}
	}
	for _, stop := range p.stops {
		stop()
	}
	p.stops = stops
	p.results = results
}

// Wait waits for the probes, whose ctx has ended. Their results stay for the next SetTargets.
func (p *Prober) Wait() {
	p.running.Wait()
	clear(p.stops)
}

// Results are those of the present targets.
func (p *Prober) Results() map[netip.AddrPort]Reachability {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.results)
}

func (p *Prober) keepProbing(ctx context.Context, target netip.AddrPort) {
	probe := p.Open(target)
	defer probe.Close()
	var meter roundtrip.Meter
	for was := p.Results()[target]; ctx.Err() == nil; {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, meter.Timeout(p.Timeout))
		err := probe.Ask(limited)
		cancel()
		if err == nil {
			meter.Add(time.Since(began))
		} else if errors.Is(err, context.DeadlineExceeded) {
			meter.Miss()
		}
		now := was.After(err, began)
		p.mu.Lock()
		if ctx.Err() == nil {
			p.results[target] = now
		}
		p.mu.Unlock()
		if now.Suspect() != was.Suspect() || now.Lost() != was.Lost() {
			p.OnChange()
		}
		was = now
		clock.Sleep(ctx, p.Interval(target)-time.Since(began))
	}
}

// After takes in the result of a probe.
func (r Reachability) After(err error, began time.Time) Reachability {
	switch {
	case err == nil:
		return Reachability{LastProbeOK: true, EverReached: true}
	case errors.Is(err, ErrInconclusive), errors.Is(err, syscall.EMFILE),
		errors.Is(err, syscall.ENFILE):
		return Reachability{EverReached: r.EverReached}
	case r.Misses == 0:
		r.SilentSince = began
	}
	r.LastProbeOK = false
	r.Misses++
	return r
}
