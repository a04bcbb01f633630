package vitals

import (
	"math/rand/v2"
	"testing"
	"time"
)

const ms = time.Millisecond

var epoch = time.Unix(1e9, 0)

// lossyShare probes a link for a day, and returns the share of the time in which it counts as lossy.
func lossyShare(roundTrip, jitter time.Duration, loss float64) float64 {
	r := rand.New(rand.NewPCG(1, 2))
	var l Link
	var lossy time.Duration
	const day = 24 * time.Hour
	for now := epoch; now.Sub(epoch) < day; {
		took := roundTrip + time.Duration(r.Float64()*float64(jitter))
		first := took
		for rto := roundTrip + 200*ms; took < 2*time.Second && min(r.Float64(), r.Float64()) < loss; rto *= 2 {
			took += rto
		}
		now = now.Add(took + 50*ms)
		if took >= 2*time.Second {
			l.Missed(now, true)
		} else {
			l.Answered(now, took, 750*ms, took > first)
		}
		if l.Lossy(now) {
			lossy += took + 50*ms
		}
	}
	return float64(lossy) / float64(day)
}

func TestWhichLinksAreLossy(t *testing.T) {
	for _, c := range []struct {
		roundTrip, jitter time.Duration
		loss, least, most float64
	}{
		{ms, 0, 0, 0, 0},
		{800 * ms, 0, 0, 0, 0},
		{100 * ms, 40 * ms, 0.02, 0, 0.15},
		{30 * ms, 400 * ms, 0, 0, 0.01},
		{ms, 0, 0.2, 0.999, 1.01},
		{20 * ms, 0, 0.4, 0.999, 1.01},
	} {
		if got := lossyShare(c.roundTrip, c.jitter, c.loss); got < c.least || got > c.most {
			t.Errorf("%+v: lossy for %.4f of the time", c, got)
		}
	}
}

// A queue fills and drains, again and again. While it grows, TCP repeats packets that only wait.
func TestQueueIsNoLoss(t *testing.T) {
	var l Link
	now := epoch
	probe := func(n int, took time.Duration, repeated bool) {
		for range n {
			now = now.Add(took + 50*ms)
			l.Answered(now, took, 750*ms, repeated)
			if l.Suspect() || l.Lossy(now) {
				t.Fatalf("a verdict at %v, after an answer in %v", now.Sub(epoch), took)
			}
		}
	}
	for _, full := range []int{1, 5, 200} {
		probe(40, 20*ms, false)
		for _, took := range []time.Duration{250 * ms, 500 * ms, 1000 * ms, 1020 * ms} {
			probe(1, took, true)
		}
		probe(full, 1020*ms, false)
	}
}

// The kernel of a member that stands still acknowledges each packet.
func TestPauseIsNoLoss(t *testing.T) {
	var l Link
	for range 20 {
		l.Missed(epoch, false)
		l.Answered(epoch, ms, 750*ms, false)
		l.Answered(epoch, ms, 750*ms, false)
		l.Answered(epoch, 1500*ms, 750*ms, false)
	}
	if l.MayLose() || l.Delay() != ms || !l.Erratic() {
		t.Errorf("the other member's pauses are overlooked, or blamed on the link: %+v", l)
	}
}

func TestOneEventGivesNoVerdict(t *testing.T) {
	var l Link
	l.Answered(epoch, ms, time.Second, false)
	for range 100 {
		l.Missed(epoch, true)
	}
	l.Answered(epoch, time.Second, time.Second, true)
	l.Answered(epoch, ms, time.Second, false)
	if l.Erratic() || l.Suspect() || l.Lossy(epoch) {
		t.Error("a partition makes a link lossy")
	}
	var p Pauses
	for i, want := range []bool{false, true} {
		if p.Paused(); p.Repeated() != want {
			t.Errorf("after pause %d: %+v", i+1, p)
		}
	}
	if p.Ran(pauseWindow); p.Repeated() {
		t.Error("the pauses are not forgotten")
	}
}

// No read is answered in time. The pair has stalled unless it commits steadily, or this member has
// entries to apply.
func TestStalled(t *testing.T) {
	for _, c := range []struct {
		commitEach time.Duration
		behind     uint64
		want       bool
	}{{500 * ms, 0, false}, {1000 * ms, 0, false}, {2000 * ms, 0, true}, {time.Hour, 0, true}, {time.Hour, 1, false}} {
		var q Quorum
		q.Asked(epoch)
		for at := time.Duration(0); at < 10*time.Second; at += 50 * ms {
			commit := 5 + uint64(at/c.commitEach)
			q.Polled(epoch.Add(at), commit, commit-c.behind)
			if got := q.Stalled(epoch.Add(at), 200*ms, time.Second); got != c.want && at >= time.Second {
				t.Fatalf("%+v: %v at %v", c, got, at)
			}
		}
		if q.Answered(); q.Stalled(epoch.Add(time.Hour), 0, time.Second) {
			t.Errorf("%+v: stalled after an answer", c)
		}
	}
}

// A stall is not older than its read, the last commit, or the member's own work.
func TestWaitWithoutProgress(t *testing.T) {
	for name, c := range map[string]struct {
		commit, applied uint64
		want            time.Duration
	}{
		"no progress":      {5, 5, 900 * ms},
		"a commit":         {6, 6, 600 * ms},
		"entries to apply": {5, 4, 600 * ms},
	} {
		var q Quorum
		q.Polled(epoch, 5, 4)
		q.Asked(epoch.Add(100 * ms))
		q.Polled(epoch.Add(400*ms), c.commit, c.applied)
		q.Polled(epoch.Add(500*ms), c.commit, c.commit)
		if got := q.Waited(epoch.Add(time.Second)); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
		if q.Answered(); q.Waited(epoch.Add(time.Hour)) != 0 {
			t.Errorf("%s: the wait outlasts its answer", name)
		}
	}
}

func TestSyncTime(t *testing.T) {
	var d Disk
	for _, c := range []struct {
		count       uint64
		total, want time.Duration
	}{
		{10, 9000 * ms, 0},
		{20, 11000 * ms, 200 * ms},
		{30, 12500 * ms, 150 * ms},
		{30, 12500 * ms, 150 * ms}, // no sync
		{4, 4 * ms, ms},            // a restart
	} {
		if d.Add(epoch, c.count, c.total); d.Sync() != c.want {
			t.Errorf("%+v: %v", c, d.Sync())
		}
	}
	if d.Add(epoch.Add(2*diskMemory), 4, 4*ms); d.Sync() != 0 {
		t.Error("an idle disk keeps its verdict")
	}
}

func TestCalls(t *testing.T) {
	var c Calls
	for i := range 100 {
		if c.Tested(i%5 == 0); c.Lossy() {
			t.Fatal("one late call in five counts as lossy")
		}
	}
	for i := range 8 {
		c.Tested(i%4 != 0)
	}
	if !c.Lossy() {
		t.Error("three late calls in four do not count as lossy")
	}
}

func TestReadsForTestsAreLimited(t *testing.T) {
	var c Calls
	reads := 0
	for at := time.Duration(0); at < time.Hour; at += 200 * ms {
		if c.Spend(epoch.Add(at), false) {
			reads++
		}
	}
	if reads != 460 {
		t.Errorf("%d reads in an hour", reads)
	}
	for reads = 0; c.Spend(epoch.Add(time.Hour), true); reads++ {
	}
	if reads != 900 {
		t.Errorf("%d reads are left for outages", reads)
	}
}

// A lost answer is repeated by the other end, so it is late although this end has repeated nothing.
// One such answer is no queue. These times are of a link that loses a fifth of its packets.
func TestLostAnswerExplainsNoRepeats(t *testing.T) {
	var l Link
	for _, probe := range []struct {
		took     time.Duration
		repeated bool
	}{{27, false}, {267, true}, {709, true}, {702, true}, {261, false}, {23, false}} {
		l.Answered(epoch, probe.took*ms, 750*ms, probe.repeated)
	}
	if !l.Lossy(epoch) {
		t.Errorf("three lost packets are overlooked: %+v", l)
	}
}
