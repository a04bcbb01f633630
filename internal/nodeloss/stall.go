package nodeloss

import (
	"fmt"
	"time"

	"twok/internal/kube"
	"twok/internal/suspicion"
)

// This file finds a control-plane node that is stalled, as by a disk that hangs: its ports answer
// and its kubelet may renew its Lease, but its containers stand still. That takes two witnesses.
// Its apiserver has stopped renewing its own Lease, which it also does when only etcd is down. And
// its watcher does not answer a challenge, which it does only while the disk and the container
// runtime respond. A watcher that may merely be down has to say that they do not.

const (
	// apiserverPause is longer than the time between two renewals of an apiserver's Lease.
	apiserverPause = 12 * time.Second
	// challengeTimeout leaves a busy disk and runtime far more time than they need.
	challengeTimeout = 10 * time.Second
)

// apiserverRenewal is empty for a node whose apiserver has no Lease. That Lease names the host,
// which may have a longer or a shorter name than its Node.
func (v view) apiserverRenewal(node string) string {
	if renewed, has := v.apiservers[node]; has {
		return renewed
	}
	latest := ""
	for host, renewed := range v.apiservers {
		if shortName(host) == shortName(node) {
			latest = max(latest, renewed)
		}
	}
	return latest
}

// stallSign has the apiserver's Lease in place of the kubelet's.
func (s *subject) stallSign() sign {
	return sign{s.heartbeat.Boot, s.heartbeat.Count, s.apiserver.Text}
}

// mayBeChallenged leaves a silent node to its suspicion.
func (r *round) mayBeChallenged(s *subject) bool {
	hasWitnesses := s.hasHeartbeat && !s.heartbeat.Stopped && s.apiserver.Text != ""
	isReached := s.reach.EverReached && !s.reach.Silent()
	return kube.IsControlPlane(s.Node) && hasWitnesses && isReached && !s.hasLoss
}

func (r *round) observeChallenges() {
	open := map[string]string{}
	for _, s := range r.subjects {
		if r.mayBeChallenged(s) && s.challenge == s.stallSign() {
			open[s.Name] = s.challenge.String()
		}
	}
	r.next.challenges = r.before.challenges.Observe(open, r.began, r.at,
		suspicion.AnswerTimeout(r.roundTrip))
}

// judgeStall keeps the challenge of a node, and gives the verdict.
func (r *round) judgeStall(s *subject) {
	write := func(kind actKind, text string) {
		r.propose(s, act{kind: kind, annotations: map[string]string{challengeAnnotation: text}})
	}
	since, isOpen := r.next.challenges.Since(s.Name)
	switch {
	case s.challenge != sign{} && s.challenge.Renewed != s.apiserver.Text:
		write(noteProgress, "")
	case !r.mayBeChallenged(s):
	case !isOpen:
		if r.at.Sub(s.stall.Since) >= apiserverPause {
			write(noteSuspicion, textOf(s.stallSign()))
		}
	case r.began.Sub(since) < challengeTimeout+10*r.roundTrip:
		r.awaitsAnswer = true
	case s.heartbeat.MayBeDown && s.heartbeat.Hangs != s.challenge.Renewed:
	default:
		l := s.nextLoss()
		l.sign = s.challenge
		l.Stalled = true
		r.wantsSlices = true
		r.writeLoss(s, declareLost, l, fmt.Sprintf("it is stalled: its apiserver has not written for "+
			"%v, and its disk, its container runtime or its watcher does not respond",
			r.at.Sub(s.apiserver.Since).Round(time.Second)))
	}
}
