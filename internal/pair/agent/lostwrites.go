package agent

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/clock"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/lossnote"
	"twok/internal/ui"
)

// lostWrites is the emergency of a member with writes that the survivor lacks (P36).
type lostWrites struct {
	shown   atomic.Pointer[agentreport.LostWrites] // nil: there is none
	unsaved atomic.Uint64                          // the member whose note is still to be written
	syncing sync.Mutex
	last    uint64 // the member that the core named at the last step; only the loop uses it
}

// noteLostWrites is called after each step, before its actions begin.
func (a *Agent) noteLostWrites(before failover.Phase, s *failover.State) {
	l := &a.lostWrites
	id := s.LosesWrites(before)
	if id != 0 && id != l.last {
		l.unsaved.Store(id)
	}
	l.last = id
	// No disk may delay etcd's stop. But the note has to be there before a rejoin replaces the data.
	if s.Locked && l.unsaved.Load() != 0 {
		a.syncLostWrites()
	}
}

// followLostWrites notices the acknowledgement, and where the data go.
func (a *Agent) followLostWrites(ctx context.Context) {
	for l := &a.lostWrites; clock.Sleep(ctx, time.Second); {
		if l.unsaved.Load() != 0 || l.shown.Load() != nil {
			a.syncLostWrites()
		}
	}
}

// syncLostWrites writes the note that is due, and shows the first one that is open.
func (a *Agent) syncLostWrites() {
	l, dataDir := &a.lostWrites, a.cfg().DataDir
	l.syncing.Lock()
	defer l.syncing.Unlock()
	var writeErr error
	id := l.unsaved.Load()
	if id != 0 {
		writeErr = lossnote.Write(dataDir, id)
	}
	notes, err := lossnote.List(dataDir)
	if writeErr == nil {
		l.unsaved.CompareAndSwap(id, 0)
	} else {
		notes = append(notes, lossnote.Note{Member: arbiter.FormatID(id)})
	}
	if err = errors.Join(writeErr, err); err != nil {
		if _, ok := a.logLimit.allow("lost writes", time.Now()); ok {
			a.log.Warn("failed to access the note on lost writes", zap.Error(err))
		}
	}
	switch {
	case len(notes) > 0:
		now := describeLoss(dataDir, notes[0])
		if old := l.shown.Swap(&now); old == nil || *old != now {
			a.log.Error("acknowledged writes may be lost", zap.String("remedy", now.Remedy))
			a.requestReport()
		}
	case err == nil && l.shown.Swap(nil) != nil:
		a.log.Info("the lost writes were acknowledged")
		a.requestReport()
	}
}

func describeLoss(dataDir string, n lossnote.Note) agentreport.LostWrites {
	list := "when its data is set aside, twok lost-writes lists them"
	dir := dataDir
	if n.Aside != "" {
		dir = n.Aside
		list = "list them on this member with `twok lost-writes --data-dir " + ui.ShellWord(dir) +
			"` (add --endpoints to compare them with the cluster, and --arbiter if twok has not " +
			"installed this agent)"
	}
	return agentreport.LostWrites{Member: n.Member, Directory: n.Aside,
		Remedy: "this member has acknowledged writes that the other one lacks, so they may be " +
			"lost: " + list + "; replay them and restart the clients as described in " +
			"docs/tasks/lost-writes.md; only then run `twok lost-writes --acknowledge --data-dir " +
			ui.ShellWord(dir) + "`"}
}
