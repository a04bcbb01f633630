package vitals

import (
	"slices"
	"time"
)

// retransmission is a little less than the 200 ms after which TCP repeats a packet at the earliest.
const retransmission = 150 * time.Millisecond

// fastest keeps the times of recent answers. Load and lost packets only add to the shortest one.
type fastest struct {
	samples [32]time.Duration
	count   int
}

func (f *fastest) add(took time.Duration) {
	f.samples[f.count%len(f.samples)] = took
	f.count++
}

// lateAfter is the time after which an answer has probably met a lost packet. It needs a sample.
func (f *fastest) lateAfter() time.Duration {
	best := slices.Min(f.samples[:min(f.count, len(f.samples))])
	return best + best/4 + retransmission
}

// debt grows by a weight with each late answer, and shrinks by one with each other one. Unlike a
// share of the last answers, it is not paid off by a short run of luck.
type debt struct {
	amount int
	high   bool // from the weight of three late answers until the amount is zero
}

func (d *debt) add(late bool, weight, limit int) {
	if late {
		d.amount = min(d.amount+weight, limit)
	} else {
		d.amount = max(d.amount-1, 0)
	}
	d.high = d.amount >= 3*weight || d.high && d.amount > 0
}

const (
	// The debt of a link grows if more than one probe in nine loses a packet. A probe has two, so
	// that is a loss of about 6 %.
	linkWeight, linkLimit = 8, 100
	// A link that has not stalled for so long is good enough, however uneven it is.
	linkProbation = time.Minute
)

// Link is the link to the other member, by probes of which one runs at a time.
type Link struct {
	times fastest
	debt  debt // of the probes that have lost a packet
	snags debt // of those that have stalled or were repeated, for whatever cause
	// repeats counts the probes that TCP has repeated for a cause that is still open. TCP also repeats
	// a packet that only waits in a growing queue, and a later answer tells the two apart.
	repeats    int
	lastRepeat time.Duration    // how long the last answer to such a probe took
	silent     bool             // the last probe has timed out, and the silence was counted
	clean      [2]time.Duration // the times of the last answers without a repeated packet
	stalledAt  time.Time
}

// Answered takes in how long a probe took on its open connection, and whether TCP has repeated a
// packet of it. stall is the time that costs Raft its leader.
func (l *Link) Answered(now time.Time, took, stall time.Duration, repeated bool) {
	l.times.add(took)
	late := took >= l.times.lateAfter()
	if !l.debt.high || late && took >= stall {
		l.stalledAt = now
	}
	l.count(repeated || took >= stall+l.Delay(), repeated)
	l.silent = false
	if !late { // there is no queue, so those packets were lost
		for ; l.repeats > 0; l.repeats-- {
			l.debt.add(true, linkWeight, linkLimit)
		}
	}
	if repeated {
		l.lastRepeat = took
		return
	}
	l.clean = [2]time.Duration{l.clean[1], took}
	// One late answer may have been lost itself, and repeated by the other end. A queue delays the
	// answer before it too, or has grown since the last repeated packet.
	queued := l.Delay() >= l.times.lateAfter() || l.repeats > 0 && took >= l.lastRepeat
	if !late || queued {
		l.repeats = 0
		l.debt.add(false, linkWeight, linkLimit)
	}
}

// Missed takes in a probe that has timed out, and whether TCP has repeated a packet of it. Several
// in a row count as one.
func (l *Link) Missed(now time.Time, repeated bool) {
	l.count(true, repeated)
	l.silent = true
	l.stalledAt = now
}

func (l *Link) count(snag, repeated bool) {
	if !l.silent {
		l.snags.add(snag, linkWeight, linkLimit)
	}
	if repeated && (!l.silent || l.repeats == 0) {
		l.repeats++
	}
}

// Erratic says whether more probes have met a snag than one break explains. That is a reason to
// look closely, and no verdict: the other member may stand still, or a queue may grow.
func (l *Link) Erratic() bool { return l.snags.amount > linkWeight }

// Delay is the round trip that every packet has at present, with its time in queues.
func (l *Link) Delay() time.Duration { return min(l.clean[0], l.clean[1]) }

// MayLose says whether there is any recent sign of a lost packet.
func (l *Link) MayLose() bool { return l.repeats > 0 || l.debt.amount > 0 }

// Suspect says whether more probes have lost packets than one break explains.
func (l *Link) Suspect() bool { return l.debt.amount > linkWeight }

// Lossy says whether the link loses so many packets that Raft's streams stall.
func (l *Link) Lossy(now time.Time) bool {
	return l.debt.high && now.Sub(l.stalledAt) < linkProbation
}

// MayBeLossy is Lossy from the first lost packet on.
func (l *Link) MayBeLossy(now time.Time) bool {
	return l.MayLose() && now.Sub(l.stalledAt) < linkProbation
}

// A call to the arbiter opens a connection, and so has about ten packets. The debt grows if more
// than one call in three is late.
const callWeight, callLimit = 2, 12

// Calls are this site's reads of the record. Beside a lossy link they show which end is the cause.
// Alone they show nothing, because a store may be late for reasons of its own.
type Calls struct {
	usual  fastest
	debt   debt
	paidTo time.Time // see Spend
}

// A store may charge for each read, and a link may be uneven for months.
const testBurst, testInterval = 100, 10 * time.Second

// Spend says whether one more test may be made now, and counts it. An outage has a reserve that
// no uneven link before it can use up.
func (c *Calls) Spend(now time.Time, inOutage bool) bool {
	owed := max(c.paidTo.Sub(now), 0)
	limit := testBurst * testInterval
	if inOutage {
		limit *= 10
	}
	if owed >= limit {
		return false
	}
	c.paidTo = now.Add(owed + testInterval)
	return true
}

// Usual takes in how long an ordinary read has taken, with its connection.
func (c *Calls) Usual(took time.Duration) { c.usual.add(took) }

// LateAfter returns the time after which a read is late, if an ordinary one is known.
func (c *Calls) LateAfter() (_ time.Duration, known bool) {
	if c.usual.count == 0 {
		return 0, false
	}
	return c.usual.lateAfter(), true
}

// Tested takes in whether a read was late.
func (c *Calls) Tested(late bool) { c.debt.add(late, callWeight, callLimit) }

// EndTest forgets the verdict.
func (c *Calls) EndTest() { c.debt = debt{} }

// Lossy says whether the reads lose packets.
func (c *Calls) Lossy() bool { return c.debt.high }
