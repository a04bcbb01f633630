package vitals

import "time"

// Quorum tells whether a pair works although there is a sign of trouble. etcd cannot say: it names
// its leader for an election timeout or two after each heartbeat (P26).
type Quorum struct {
	waitingSince time.Time // the oldest linearizable read without an answer; zero: there is none
	commit       uint64
	grewAt       [2]time.Time // the last two times at which the commit index was seen to grow
	applying     bool         // a read would wait for this member's own work
	workedAt     time.Time    // the last poll that showed a commit, or such work
}

// Asked takes in the beginning of a linearizable read.
func (q *Quorum) Asked(now time.Time) {
	if q.waitingSince.IsZero() {
		q.waitingSince = now
	}
}

// Answered takes in that such a read has ended in time.
func (q *Quorum) Answered() { q.waitingSince = time.Time{} }

// Polled takes in the indexes of etcd's status.
func (q *Quorum) Polled(now time.Time, commit, applied uint64) {
	if commit > q.commit {
		q.grewAt = [2]time.Time{q.grewAt[1], now}
	}
	q.applying = applied < commit
	if commit > q.commit || q.applying {
		q.workedAt = now
	}
	q.commit = commit
}

// Stalled says whether a read has waited for longer than grace, while the pair has not committed at
// least once in each election timeout.
func (q *Quorum) Stalled(now time.Time, grace, electionTimeout time.Duration) bool {
	if q.waitingSince.IsZero() || now.Sub(q.waitingSince) < grace || q.applying {
		return false
	}
	before, last := q.grewAt[0], q.grewAt[1]
	steady := max(last.Sub(before), now.Sub(last)) <= electionTimeout
	// A poll may show a commit from just before the trouble.
	return !steady || last.Before(q.waitingSince.Add(grace/2))
}

// Waited is for how long a read has waited without any sign of progress.
func (q *Quorum) Waited(now time.Time) time.Duration {
	if q.waitingSince.IsZero() {
		return 0
	}
	return min(now.Sub(q.waitingSince), now.Sub(q.workedAt))
}

// Elections are the last times at which etcd has lost its leader.
type Elections struct{ lostAt [3]time.Time }

// Lost takes in one more.
func (e *Elections) Lost(now time.Time) { e.lostAt = [3]time.Time{e.lostAt[1], e.lostAt[2], now} }

// Frequent says whether no leader lasts, as beside a disk that syncs for longer than an election
// timeout.
func (e *Elections) Frequent(now time.Time, electionTimeout time.Duration) bool {
	return now.Sub(e.lostAt[0]) < 12*electionTimeout
}
