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
// its WAL has come. It does not wait for etcd's ports, because a return needs the version (P12).
func (w *poller) readProcess(ctx context.Context, n int) {
	if seg, err := walsurgery.NewestSegment(w.cfg.walDir()); err == nil {
		w.mu.Lock()
		w.obs.Segment = seg
		w.mu.Unlock()
	} else if !errors.Is(err, walsurgery.ErrNoWAL) {
		w.log.Debug("the WAL's segments", zap.Error(err))
	}
	if w.idle.active() && n%idleTicks != 0 {
		return
	}
	w.processMu.Lock()
	defer w.processMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	start := ProcessID(w.cfg.Etcd.Process())
	f, ferr := w.cfg.Etcd.Flags(ctx) // first, because the version takes a run of etcd's program
	v, verr := w.cfg.Etcd.Version(ctx)
	minor := etcdapi.Minor(v)
	if verr == nil && preflight.StaleReads(v) && !w.warnedStaleReads {
		w.warnedStaleReads = true
		w.log.Warn("this etcd can serve stale reads as a leader that was paused and woke up "+
			"(etcd issue 20418): upgrade to 3.5.28, 3.6.9 or later", zap.String("version", v))
	}
	if verr == nil && minor != 0 {
		err := w.stateFile.updateSite(func(s *siteInfo) bool {
			changed := s.Version != minor
			s.Version = minor
			return changed
		})
		if err != nil {
			w.log.Warn("the etcd version could not be stored", zap.Error(err))
		}
	} else {
		minor = w.stateFile.site().Version
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.binaryVersion = minor
	w.flagsReadFor = start
	if verr == nil {
		w.unsupported = !preflight.Supported(v)
	}
	if minor != 0 {
		w.obs.Version = minor
	}
	if ferr == nil {
		w.learnFromFlags(f)
		w.joins = f.Joins
		w.obs.Unsafe = f.ForceNewCluster || f.UnsafeNoFsync || !f.PreVote
	}
}

// readNewProcess reads each start of etcd at once, because it may have another version or other
// URLs. While this member's identity is unknown it also searches for a process each time: in signal
// mode an etcd on a replaced disk takes an ID that was removed, and ends within 0.1 s.
func (w *poller) readNewProcess(ctx context.Context, _ int) {
	if len(w.stateFile.site().PeerURLs) == 0 { // an ID is not enough: its log may list no member
		if f, err := w.cfg.Etcd.Flags(ctx); err == nil { // otherwise no etcd runs
			w.mu.Lock()
			w.learnFromFlags(f)
			w.mu.Unlock()
		}
	}
	if p := w.cfg.Etcd.Process(); p.Running && !w.hasRead(p) {
		w.readProcess(ctx, 0)
	}
}

// hasRead says whether the flags and the version of this start of etcd were read.
func (w *poller) hasRead(p etcdprocess.Process) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.flagsReadFor == ProcessID(p)
}

// ProcessID folds a process's start into the number that the core compares (P7).
func ProcessID(p etcdprocess.Process) uint32 {
	h := fnv.New32a()
	fmt.Fprintln(h, p.PID, p.Ticks)
	return h.Sum32()
}
