package nodeloss

import (
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/nodeloss/placement"
)

// This file switches a lost node off, and on again. Each step is in the Node before it is taken.
//
//	"" ──► running ──► off ──► powering-on ──► on
//	        ▲   │       │
//	        │   ▼       ▼
//	        failed, void

const (
	// resultMargin is how much longer than its timeout another node's command may have no result.
	resultMargin = time.Minute
	// deletionPatience is how long a proof is kept for a deletion that admission rejects. The webhook
	// may have been on the lost node.
	deletionPatience = time.Minute
	// The back-off of a command that has failed.
	firstRetry = 5 * time.Second
	lastRetry  = 5 * time.Minute
)

func backOff(first, last time.Duration, failures int) time.Duration {
	if failures <= 0 {
		return 0
	}
	return min(first<<min(failures-1, 16), last)
}

func (r *round) sinceStep(s *subject) time.Duration { return r.at.Sub(s.step.Since) }

// notePlannedAbsence makes a refusal last for this loss. Its signs do not: the node controller
// overwrites the kubelet's last word, and a pause ends.
func (r *round) notePlannedAbsence(s *subject) {
	if !s.isLost() || s.loss.Fence != NotFenced {
		return
	}
	l := s.loss
	l.Fence = Spared
	switch p := (proposal{round: r, s: s}); {
	case p.isMaintenance():
		r.writeLoss(s, spare, l, maintenance)
	case p.isCordoned():
		r.writeLoss(s, spare, l, cordoned)
	case p.hasShutDown():
		r.writeLoss(s, spare, l, shutDown)
	}
}

// fenceHelps keeps N5.
func (r *round) fenceHelps(s *subject) bool {
	// A pod that moves would preempt stand-ins, and keep the room that their ReplicaSets need.
	later := sync.OnceValue(
		func() *placement.Cluster { return r.cluster.AfterReplacing(s.pods, r.isGoneNode) })
	return slices.ContainsFunc(s.pods, func(p *corev1.Pod) bool {
		t := r.catalog.TreatmentOf(p)
		return t.AsksForFence() ||
			t.NeedsFence && r.canMove(p) && later().WhyNowhereElse(p, r.isGoneNode) == ""
	})
}

// beginFence only notes that this controller fences. The command starts when that has been read
// back.
func (r *round) beginFence(s *subject) {
	l := s.loss
	isOpen := l.Fence == NotFenced || l.Fence == Spared || l.Fence.IsUnproved()
	if !isOpen || r.sinceStep(s) < backOff(firstRetry, lastRetry, l.Attempts) {
		return
	}
	l.Fence = Fencing
	l.By = r.self
	l.Process = r.process
	l.Attempts++
	r.writeLoss(s, announceFence, l, "")
}

// followFence starts the command that this controller has announced, and notes what came of one.
func (r *round) followFence(s *subject) {
	l := s.loss
	fail := func(state FenceState, detail string) {
		l.Pending = l.Pending || l.Fence == Fencing
		l.Fence = state
		r.writeLoss(s, noteFenceFailed, l, detail)
	}
	this := run{fences, l.sign, l.Attempts}
	c := r.commands[s.Name]
	switch {
	case l.Fence == Fencing && (s.reach.LastProbeOK || !s.isLost()):
		fail(Void, "the node is responding again")
	case l.Fence == Off && s.reach.LastProbeOK && s.isLost():
		l.Fence = Void
		r.writeLoss(s, noteProgress, l, "")
	case l.Fence != Fencing:
		if l.Pending && r.sinceStep(s) >= r.FenceTimeout {
			l.Pending = false
			r.writeLoss(s, noteProgress, l, "")
		}
	case l.Process != r.process:
		if l.By == r.self || r.sinceStep(s) > r.FenceTimeout+resultMargin {
			fail(Failed, "the watcher on "+l.By+" has not reported its result")
		}
	case c.run != this:
		if !r.startCommand(s, startFence, this) {
			fail(Failed, "the command was not started")
		}
	case !c.ended && r.isCalledOff(s):
		fail(Failed, "a cordon, a pause or the node's label canceled the command")
	case !c.ended:
		r.commanded = append(r.commanded, s.Name)
	case c.err == nil:
		l.Fence = Off
		l.Proved = true
		r.writeLoss(s, noteOff, l, "")
	default:
		fail(Failed, c.err.Error())
	}
}

// isCalledOff has the refusals by which a person speaks. Any other may pass in a moment.
func (r *round) isCalledOff(s *subject) bool {
	p := proposal{round: r, s: s}
	return p.isCordoned() || p.isMaintenance() || p.isExempt()
}

func (r *round) startCommand(s *subject, kind actKind, this run) (started bool) {
	r.commanded = append(r.commanded, s.Name)
	return r.propose(s, act{kind: kind, run: this, detail: r.commandFor(this.effect) + " " + s.Name})
}

// powerOn gives the proof up before the command runs. Several controllers may run that command,
// which does no harm.
func (r *round) powerOn(s *subject) {
	l := s.loss
	this := run{powersOn, l.sign, l.PowerOnFailures}
	switch c := r.commands[s.Name]; {
	case l.Fence != PoweringOn:
		if r.fenceIsOver(s) {
			l.Fence = PoweringOn
			r.writeLoss(s, announcePowerOn, l, "")
		}
	case c.run != this:
		if r.sinceStep(s) >= backOff(firstRetry, lastRetry, l.PowerOnFailures) {
			r.startCommand(s, startPowerOn, this)
		}
	case !c.ended:
		r.commanded = append(r.commanded, s.Name)
	case c.err == nil:
		l.Fence = On
		r.writeLoss(s, noteOn, l, "")
	default:
		l.PowerOnFailures++
		r.writeLoss(s, noteOnFailed, l, c.err.Error())
	}
}

// fenceIsOver says whether twok may have switched a node off, and has no more use for that.
func (r *round) fenceIsOver(s *subject) bool {
	if r.cluster == nil {
		return false
	}
	if s.loss.Fence.IsUnproved() {
		return !r.fenceHelps(s) || !s.reach.EverReached
	}
	isMoving := r.awaitsSettling(s) || r.awaitsOtherLoss(s) ||
		r.awaits(s, addStandIn, stopScheduling, markNode, markPod, deletePod, forcePod, addTaint)
	mayMove := slices.ContainsFunc(s.pods, r.awaitsScheduler) || slices.ContainsFunc(r.acts,
		func(a act) bool { return a.node == s.Node && (a.kind == deletePod || a.kind == forcePod) })
	triedFor := min(r.sinceStep(s), r.at.Sub(s.heldAt))
	return s.loss.Fence == Off && !isMoving && (!mayMove || triedFor >= deletionPatience)
}
