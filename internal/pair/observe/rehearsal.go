package observe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/clock"
	"twok/internal/pair/failover"
	"twok/internal/pair/member"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// This file reads the data as a claim would, while the pair is whole (P35). It only observes.

const (
	// A read that has refused, or has failed, is repeated after a wait that grows between these two.
	// The longer one is also how often the agent looks whether a read is due.
	minRehearsalWait = 50 * time.Millisecond
	maxRehearsalWait = 2 * time.Second
	// Data that allowed a claim are read again after this time, so that damage is found.
	rehearsalInterval = 10 * time.Minute
	// A large WAL takes seconds to read. So both waits last at least so many times as long as a read.
	refusedShare, allowedShare = 20, 1000
	// Beside a busy etcd, database and WAL may not be of one moment. So a problem counts only when so
	// many reads in a row have had one.
	problemReads = 3
)

// rehearsalSubject is what a result is about. It says nothing about another etcd, pair or token.
type rehearsalSubject struct {
	etcd   uint32
	voters [2]uint64
	token  failover.Token
}

func rehearsalSubjectOf(o *failover.Obs) rehearsalSubject {
	return rehearsalSubject{o.StartID, o.Voters.IDs, o.Token.WithoutTerms()}
}

// rehearsal holds the latest result. It outlasts a reload.
type rehearsal struct {
	wanted chan struct{} // of size one; see WakeRehearsal

	mu       sync.Mutex
	subject  rehearsalSubject
	why      failover.Reason
	removals failover.Removals
}

// lastRemovals is the value of Obs.Rehearsed.
func (r *rehearsal) lastRemovals() failover.Removals {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.removals
}

// result is the value of Obs.Ineligible.
func (r *rehearsal) result(o *failover.Obs) failover.Reason {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case o.Voters.Count == 0: // the list could not be read just now
		return r.why
	case r.subject != rehearsalSubjectOf(o):
		return failover.DataUnchecked
	}
	return r.why
}

func (r *rehearsal) set(o *failover.Obs, why failover.Reason, removals failover.Removals) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.subject = rehearsalSubjectOf(o)
	r.why = why
	r.removals = removals
}

// WakeRehearsal has the worker look at once whether a read is due.
func (ins *Inspector) WakeRehearsal() {
	select {
	case ins.rehearsal.wanted <- struct{}{}:
	default:
	}
}

// rehearsalInputs make the data be read again when they change.
type rehearsalInputs struct {
	subject   rehearsalSubject
	tokenTerm uint64
	// A renewal that a new leader has committed differs from the token before it only in this (P4).
	olderToken int64
	// removed counts the removed members, because a third voter can come and go between two polls.
	removed int
}

// rehearser is what runRehearsals knows of its last read.
type rehearser struct {
	inputs     rehearsalInputs
	commit     uint64 // at which inputs.removed was read
	tokenIndex uint64 // of the token's entry, if the data allowed a claim
	due        time.Time
	wait       time.Duration
	problems   int
}

// runRehearsals keeps the result up to date until ctx ends.
func (ins *Inspector) runRehearsals(ctx context.Context) {
	var r rehearser
	for {
		wait := maxRehearsalWait
		if ins.agent.View().Whole {
			ins.rehearseIfDue(ctx, &r)
			wait = min(wait, time.Until(r.due))
		}
		select {
		case <-ctx.Done():
			return
		case <-ins.rehearsal.wanted:
		case <-time.After(wait):
		}
	}
}

func (ins *Inspector) rehearseIfDue(ctx context.Context, r *rehearser) {
	o := ins.poller.Observation()
	in := rehearsalInputs{rehearsalSubjectOf(&o), o.Token.Term, ins.poller.olderToken.Load(),
		r.inputs.removed}
	if o.Commit != r.commit {
		if db, err := member.StoredMembership(ins.cfg().DataDir); err == nil { // a read reports errors
			in.removed = len(db.Removed)
			r.commit = o.Commit
		}
	}
	oldest, err := walsurgery.OldestIndex(ins.cfg().walDir())
	purged := err == nil && r.tokenIndex != 0 && oldest > r.tokenIndex
	switch {
	case in != r.inputs:
		r.wait = 0
	case !purged && time.Now().Before(r.due):
		return
	}
	r.inputs = in
	began := time.Now()
	d, why, err := ins.rehearse(ctx, ins.agent.Record(), &o)
	if ctx.Err() != nil {
		return
	}
	ins.agent.OnRehearsal(err)
	if r.learn(d, why, time.Since(began)) {
		ins.rehearsal.set(&o, why, d.Removals())
		ins.poller.RequestTick()
	}
}

// learn sets the time of the next read from the result of one, and says whether that result counts.
func (r *rehearser) learn(d failover.Data, why failover.Reason, took time.Duration) bool {
	r.tokenIndex = 0
	r.problems++
	if d.Problem == failover.None {
		r.problems = 0
	}
	counts := why != failover.DataUnchecked && (r.problems == 0 || r.problems >= problemReads)
	r.wait = min(max(2*r.wait, minRehearsalWait), maxRehearsalWait)
	next := r.wait
	switch {
	case why == failover.None:
		r.tokenIndex = d.TokenIndex
		r.wait = 0
		next = max(rehearsalInterval, allowedShare*took)
	case r.wait == maxRehearsalWait:
		next = max(next, refusedShare*took)
	}
	r.due = time.Now().Add(next)
	return counts
}

// rehearse reads the data beside the etcd that has shown o, and returns why a claim on rec would be
// refused. The error explains that.
func (ins *Inspector) rehearse(ctx context.Context, rec *arbiter.Record,
	o *failover.Obs) (failover.Data, failover.Reason, error) {
	if rec == nil {
		return failover.Data{}, failover.DataUnchecked, nil
	}
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	get, err := ins.cfg().Local.Get(ctx, pairtoken.Key, clientv3.WithSerializable())
	if err != nil || len(get.Kvs) == 0 {
		return failover.Data{}, failover.DataUnchecked, wrapKey(err)
	}
	db, err := member.ReadServing(ins.cfg().DataDir, get.Kvs[0])
	d := failover.Data{Problem: failover.DataUnreadable}
	if err == nil {
		d, err = ins.dataBeside(db, rec.Confirmed.Index)
	}
	if errors.Is(err, member.ErrBehind) || errors.Is(err, member.ErrBusy) {
		return failover.Data{}, failover.DataUnchecked, err
	}
	return d, failover.Rehearse(*rec, d, o), err
}

func (ins *Inspector) dataBeside(db member.Serving, termAt uint64) (failover.Data, error) {
	log, err := walsurgery.Inspect(ins.log, ins.cfg().walDir())
	if err != nil {
		return failover.Data{Problem: WALReason(err)}, fmt.Errorf("read the WAL while etcd "+
			"is running: %w", err)
	}
	d, err := db.Data(log, termAt, ins.stateFile.Site().AllPeerURLs()...)
	return d, cmp.Or(err, log.Close())
}

// RehearseOnce is Obs.Ineligible for an Inspector that does not run.
func (ins *Inspector) RehearseOnce(ctx context.Context, rec *arbiter.Record,
	o *failover.Obs) failover.Reason {
	ins.cfg().Progress("the database and the WAL, as a claim would read them")
	var r rehearser
	for {
		d, why, _ := ins.rehearse(ctx, rec, o) // the reason names the error
		if r.learn(d, why, 0) || r.wait == maxRehearsalWait || !clock.Sleep(ctx, r.wait) {
			return why
		}
	}
}

// WALReason names the error of a WAL that cannot be read or opened.
func WALReason(err error) failover.Reason {
	switch {
	case errors.Is(err, walsurgery.ErrTooOld):
		return failover.WALOld
	case errors.Is(err, walsurgery.ErrNoSpace):
		return failover.DiskFull
	case errors.Is(err, walsurgery.ErrLocked):
		return failover.LockFailed
	case errors.Is(err, walsurgery.ErrNoWAL):
		return failover.DiskBlank
	}
	return failover.DataUnreadable
}
