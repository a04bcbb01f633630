package agent

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"time"

	"go.uber.org/zap"

	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/preflight"
	"twok/walsurgery"
)

// readProcess learns the version and the dangerous flags of the etcd that runs here, and how far
// its WAL has come. It does not wait for etcd's ports, because a rejoin needs the version (P12).
func (p *poller) readProcess(ctx context.Context, n int) {
	if seg, err := walsurgery.NewestSegment(p.cfg.walDir()); err == nil {
		p.mu.Lock()
		p.obs.Segment = seg
		p.mu.Unlock()
	} else if !errors.Is(err, walsurgery.ErrNoWAL) {
		p.log.Debug("the WAL's segments", zap.Error(err))
	}
	if p.idle.active() && n%idleTicks != 0 {
		return
	}
	p.processMu.Lock()
	defer p.processMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	start := ProcessID(p.cfg.Etcd.Process())
	f, ferr := p.cfg.Etcd.Flags(ctx) // first, because the version takes a run of etcd's program
	v, verr := p.cfg.Etcd.Version(ctx)
	minor := etcdapi.Minor(v)
	if verr == nil && preflight.StaleReads(v) && !p.warnedStaleReads {
		p.warnedStaleReads = true
		p.log.Warn("this etcd can serve stale reads as a leader that was paused and woke up "+
			"(etcd issue 20418): upgrade to 3.5.28, 3.6.9 or later", zap.String("version", v))
	}
	if verr == nil && minor != 0 {
		err := p.stateFile.updateSite(func(s *siteInfo) bool {
			changed := s.Version != minor
			s.Version = minor
			return changed
		})
		if err != nil {
			p.log.Warn("the etcd version could not be stored", zap.Error(err))
		}
	} else {
		minor = p.stateFile.site().Version
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.binaryVersion = minor
	p.flagsReadFor = start
	if verr == nil {
		p.unsupported = !preflight.Supported(v)
	}
	if minor != 0 {
		p.obs.Version = minor
	}
	if ferr == nil {
		p.learnFromFlags(f)
		p.joins = f.Joins
		p.obs.Unsafe = f.ForceNewCluster || f.UnsafeNoFsync || !f.PreVote
	}
}

// readNewProcess reads each start of etcd at once, because it may have another version or other
// URLs. While this member's identity is unknown it also searches for a process each time: in signal
// mode an etcd on a replaced disk takes an ID that was removed, and ends within 0.1 s.
func (p *poller) readNewProcess(ctx context.Context, _ int) {
	if len(p.stateFile.site().PeerURLs) == 0 { // an ID is not enough: its log may list no member
		if f, err := p.cfg.Etcd.Flags(ctx); err == nil { // otherwise no etcd runs
			p.mu.Lock()
			p.learnFromFlags(f)
			p.mu.Unlock()
		}
	}
	if proc := p.cfg.Etcd.Process(); proc.Running && !p.hasRead(proc) {
		p.readProcess(ctx, 0)
	}
}

// hasRead says whether the flags and the version of this start of etcd were read.
func (p *poller) hasRead(proc etcdprocess.Process) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.flagsReadFor == ProcessID(proc)
}

// ProcessID folds a process's start into the number that the core compares (P7).
func ProcessID(p etcdprocess.Process) uint32 {
	h := fnv.New32a()
	fmt.Fprintln(h, p.PID, p.Ticks)
	return h.Sum32()
}
