package observe

import (
	"context"
	"sync"
	"time"

	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/preflight"
)

// This file finds the version of etcd's next start, by which a log is judged to be exposed (P33).

// installedInterval is how often the agent looks for a new binary beside a running etcd.
const installedInterval = 10 * time.Second

// nextBinary is the binary that will replace one process. In signal mode the state file has only
// the version that runs.
type nextBinary struct {
	mu      sync.Mutex
	process etcdprocess.StartID
	unit    etcdprocess.Service // as the checks have seen it last
	version uint32              // zero: not known, as in a container
	readAt  time.Time
}

// note takes in what the checks have seen. Without etcd's unit they may name the old binary.
func (i *nextBinary) note(p preflight.Process) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if p.Restarter.Err != nil {
		i.readAt = time.Time{} // so that nextVersion looks with the unit as last known
		return
	}
	i.unit = p.Restarter.Service
	i.set(p.StartID, p.Next)
}

// set keeps the last version for a process if the binary could not be tried. i.mu is held.
func (i *nextBinary) set(process etcdprocess.StartID, next etcdprocess.Next) {
	if next.Version != "" || process != i.process {
		i.version = etcdapi.Minor(next.Version)
	}
	i.process = process
	i.readAt = time.Now()
}

// nextVersion is the minor version of etcd's next start. Only an etcd 3.5 is asked for its
// successor, because beside a later one the stored version gives the stricter finding.
func (ins *Inspector) nextVersion(ctx context.Context, etcd etcdprocess.Process) uint32 {
	stored := ins.stateFile.Site().Version
	if !etcd.Running || stored != etcdapi.Minor("3.5.0") {
		return stored
	}
	i := &ins.raft.installed
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.process != etcd.StartID || time.Since(i.readAt) >= installedInterval {
		i.set(etcd.StartID, ins.cfg().Etcd.Next(ctx, i.unit))
	}
	return max(stored, i.version)
}
