package nodeloss

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"twok/internal/daemon"
	"twok/internal/kube"
	"twok/internal/suspicion"
)

const (
	// leastSilence lets a short break of a link pass.
	leastSilence = 5 * time.Second
	// togetherWithin is how much earlier or later than a control-plane node a worker of the same site
	// may fall silent.
	togetherWithin = 10 * time.Second
	// kubeletPause is longer than the time between two renewals of a kubelet's Lease.
	kubeletPause = 15 * time.Second
	// A peer vouches by its silence only for a while, because its watcher may be unable to write. One
	// that reaches the node says so well before that.
	silentVouching = 20 * time.Second
	vouchAfter     = 5 * time.Second
)

// isAsked says whether a suspicion has no answer.
func (s *subject) isAsked() bool {
	return slices.Contains(slices.Collect(maps.Values(s.suspicions)), entry{sign: s.sign})
}

func (r *round) observeSuspicions() {
	open := map[string]string{}
	for _, s := range r.subjects {
		if s.isAsked() {
			open[s.Name] = s.sign.String()
			s.askedSince = cmp.Or(s.askedSince, r.at)
		} else {
			s.askedSince = time.Time{}
		}
	}
	r.next.suspicions = r.before.suspicions.Observe(open, r.began, r.at,
		suspicion.AnswerTimeout(r.roundTrip))
}

// unansweredFor is zero without an open suspicion.
func (r *round) unansweredFor(s *subject) time.Duration {
	if !s.isAsked() {
		return 0
	}
	return r.at.Sub(s.askedSince)
}

// peers are the other control-plane nodes whose watchers probe.
func (r *round) peers(s *subject) (peers []suspicion.Peer) {
	for _, o := range r.subjects {
		probes := kube.IsControlPlane(o.Node) && o.hasHeartbeat && !o.heartbeat.Stopped &&
			o.heartbeat.Mode != daemon.Off
		if probes && o != s && o.Name != r.self {
			vouches := s.suspicions[o.Name] == entry{s.sign, true} ||
				!s.suspicions.suspects(o.Name) && r.unansweredFor(s) < silentVouching
			peers = append(peers, suspicion.Peer{Reachability: o.reach, Suspects: !vouches})
		}
	}
	return peers
}

// judge keeps this node's suspicion of another one, and gives the verdict. A node without a
// heartbeat could not answer, and so is never lost.
func (r *round) judge(s *subject) {
	if s.reach.LastProbeOK || !s.hasHeartbeat {
		r.vouch(s)
		return
	}
	peers := r.peers(s)
	if !kube.IsControlPlane(s.Node) && !r.fellSilentWith(s, func(*subject) bool { return true }) {
		return
	}
	if r.mustAsk(s, peers) {
		r.writeEntry(s, &entry{sign: s.sign})
	}
	hasVerdict := s.isLost() && !s.loss.Stalled // a stalled node may die too
	if hasVerdict || !r.isMissed(s) {
		return
	}
	dead, left := r.next.suspicions.Unanswered(s.Name, peers)
	r.awaitsAnswer = r.awaitsAnswer || left > 0
	silence := r.silence(s)
	if !dead || silence < leastSilence {
		return
	}
	if kube.IsControlPlane(s.Node) || r.fellSilentWith(s, (*subject).isLost) {
		r.wantsSlices = true
		r.writeLoss(s, declareLost, s.nextLoss(),
			fmt.Sprintf("unreachable for %v, and it has stopped writing", silence.Round(time.Second)))
	}
}

// isUnheard says whether a node has neither answered a probe since this boot, nor written since
// this controller started. A node behind a firewall is so only until its kubelet's next renewal.
func (s *subject) isUnheard() bool {
	return !s.reach.EverReached && s.reach.Silent() && !s.hasWritten
}

// isMissed says whether a node has stopped answering, or has not come up with the cluster.
func (r *round) isMissed(s *subject) bool {
	return s.reach.Lost() || s.isUnheard() && r.silence(s) >= kubeletPause
}

// nextLoss keeps what is left of a loss from which the node has only just returned.
func (s *subject) nextLoss() loss {
	l := loss{sign: s.sign}
	if !s.hasLoss || s.hasRunOn() { // else its pods may have marks from before a reboot
		l.ReadySince = readySince(s.Node)
	}
	if s.loss.mayTakeEffect() {
		l.Fence = Void
		l.Pending = true
		l.By = s.loss.By
		l.Attempts = s.loss.Attempts
	}
	return l
}

// mustAsk says whether this node's suspicion is missing, or has been answered long enough ago. A
// node that shuts down answers, and dies a moment later.
func (r *round) mustAsk(s *subject, peers []suspicion.Peer) bool {
	asked, has := s.suspicions[r.self].sign, s.suspicions.suspects(r.self)
	pause := suspicion.AnswerTimeout(r.roundTrip)
	switch {
	case !has:
		// A node that has never reached it joins in, because it would otherwise vouch for it.
		return s.reach.Suspect() || r.isMissed(s) || s.reach.Silent() && r.unansweredFor(s) > 0
	case asked == s.sign || !r.isMissed(s) || suspicion.VouchedFor(peers):
		return false
	case asked.asksFor(s.heartbeat): // only its kubelet writes, and that does not hurry
		pause = kubeletPause
	}
	return r.at.Sub(s.nodeHistory.sign.Since) >= pause
}

// vouch takes this node's suspicion back, and contradicts one that the node has not answered.
func (r *round) vouch(s *subject) {
	own, has := s.suspicions[r.self]
	reached := entry{s.sign, true}
	switch {
	case has && !own.Reached, has && !s.isAsked():
		r.writeEntry(s, nil)
	case own != reached && s.reach.LastProbeOK && r.unansweredFor(s) >= vouchAfter:
		r.writeEntry(s, &reached)
	}
}

// writeEntry deletes this node's entry if own is nil.
func (r *round) writeEntry(s *subject, own *entry) {
	next := suspicions{}
	for _, n := range r.nodes { // a node that has left the cluster cannot take its entry back
		if e, has := s.suspicions[n.Name]; has && n.Name != r.self {
			next[n.Name] = e
		}
	}
	kind := noteProgress
	if own != nil {
		kind = noteSuspicion
		next[r.self] = *own
	}
	r.propose(s, act{kind: kind, annotations: map[string]string{suspicionsAnnotation: textOf(next)}})
}

// fellSilentWith says whether a worker has stopped answering together with such a control-plane
// node.
func (r *round) fellSilentWith(worker *subject, is func(*subject) bool) bool {
	return worker.reach.Misses > 0 && slices.ContainsFunc(r.subjects, func(o *subject) bool {
		apart := worker.reach.SilentSince.Sub(o.reach.SilentSince).Abs()
		return kube.IsControlPlane(o.Node) && o.reach.Misses > 0 &&
			apart <= togetherWithin+r.workerInterval && is(o)
	})
}
