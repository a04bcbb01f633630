package lostwrites

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/walsurgery"
)

var (
	firstSeed = flag.Uint64("first-seed", 0, "the first history of TestRandomForks")
	seeds     = flag.Uint64("seeds", 200, "how many histories TestRandomForks plays")
)

// scriptWrites finds the key of each line of a script that is no comment.
var scriptWrites = regexp.MustCompile(`(?m)^write 1 'mod\("([^"]*)"\)`)

// truth is what the clients know of a directory that was set aside, and of the cluster.
type truth struct {
	aside          *disk
	shared         int // entries
	keys, endpoint *keySpace
}

// tally counts for one source the lost keys, and those of them that the script restores.
type tally struct{ lost, restored int }

// check compares a listing with the clients' history.
func (h truth) check(l *Listing, count *tally) error {
	if fork := uint64(h.shared + 1); l.Fork.Low > fork || l.Fork.High < fork {
		return fmt.Errorf("the fork is at entry %d", fork)
	}
	theirs := h.endpoint.at(h.endpoint.revision)
	last := map[string]row{}
	for _, r := range h.keys.rows {
		last[string(r.Key)] = r
	}
	for _, r := range h.keys.kept() {
		i := slices.IndexFunc(l.Changes, func(c Change) bool { return c.Revision == r.ModRevision })
		now := theirs[string(r.Key)].KeyValue
		sentAgain := now.GetModRevision() == r.ModRevision && bytes.Equal(now.Value, r.Value)
		switch {
		case r.index <= h.shared && i >= 0 && !l.Changes[i].MayPredateFork:
			return fmt.Errorf("entry %d, of %s, is shared and is listed without a mark", r.index, r.Key)
		case r.index > h.shared && h.aside.log[r.index-1].acknowledged && i < 0 && !sentAgain:
			return fmt.Errorf("entry %d, of %s, is lost and is not listed", r.index, r.Key)
		}
	}
	var script strings.Builder
	if err := l.Script(&script, Replay{}); err != nil {
		return err
	}
	for _, m := range scriptWrites.FindAllStringSubmatch(script.String(), -1) {
		if r := last[m[1]]; r.index <= h.shared {
			return fmt.Errorf("the script writes %s from entry %d, which is shared", m[1], r.index)
		}
		if _, has := theirs[m[1]]; strings.HasPrefix(m[1], "new") && !has {
			count.restored++
		}
	}
	for key, r := range last {
		if _, has := theirs[key]; strings.HasPrefix(key, "new") && r.index > h.shared && !has {
			count.lost++
		}
	}
	return nil
}

// sources returns each source of evidence that an operator has for a directory.
func (w *world) sources(t *testing.T, aside *disk) map[string]Sources {
	rec := w.rec
	keys := keySpaceOf(w.leader.log)
	sources := map[string]Sources{"arbiter": {Record: &rec},
		"against": {Against: w.leader.save(t, w.purge(len(w.leader.log)), len(w.leader.log), keys)}}
	// The operator takes the fork of a claim that the cluster has, and the directory has not.
	overrides := func(h arbiter.HistoryEntry) bool {
		i := int(h.Fork.Index)
		return i > aside.shared(w.leader) && i <= len(w.leader.log) &&
			w.leader.log[i-1].term == h.Fork.Term
	}
	if i := slices.IndexFunc(rec.History[:], overrides); i >= 0 {
		sources["fork"] = Sources{At: new(walsurgery.Position(rec.History[i].Fork))}
	}
	return sources
}

// purge says how many of so many entries a WAL has lost.
func (w *world) purge(entries int) int {
	if w.oneIn(3) {
		return w.rnd.IntN(entries)
	}
	return 0
}

// audit lists a directory by each source, without the endpoints and with them.
func (w *world) audit(t *testing.T, aside *disk, counts map[string]*tally) {
	applied := len(aside.log)
	for behind := w.rnd.IntN(12) - 8; behind > 0 && aside.log[applied-1].bump == nil; behind-- {
		applied--
	}
	stored := keySpaceOf(aside.log[:applied])
	h := truth{aside: aside, shared: aside.shared(w.leader), keys: keySpaceOf(aside.log),
		endpoint: keySpaceOf(w.leader.log)}
	for _, s := range []*keySpace{stored, h.endpoint} {
		if w.oneIn(4) {
			s.compacted = max(s.compacted, s.rows[w.rnd.IntN(len(s.rows))].ModRevision)
		}
	}
	h.keys.compacted = stored.compacted
	dir := aside.save(t, w.purge(applied), applied, stored)
	for name, s := range w.sources(t, aside) {
		l, err := Open(dir, t.TempDir(), s)
		// A purged log may have no request in common with the other, and a second writer may have
		// the term of the fork.
		if name == "against" && errors.Is(err, ErrForkUnknown) ||
			name == "fork" && errors.Is(err, ErrSameHistory) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		err = h.check(l, counts[name])
		if err == nil {
			name += " and endpoints"
			err = errors.Join(l.Compare(t.Context(), h.endpoint), h.check(l, counts[name]))
		}
		if err := errors.Join(err, l.Close()); err != nil {
			t.Errorf("member %x, log %s to %s, by %s: %v\n%+v, revisions %d to %d\n%s", aside.id,
				l.First, l.Last, name, err, l.Fork, l.LowRevision, l.HighRevision,
				strings.Join(w.story, "\n"))
		}
	}
}

// Whatever happened to the pair, and whichever source is asked, no lost write is missing, no shared
// write is listed without its mark, and the script writes none. Yet it restores most lost keys.
func TestRandomForks(t *testing.T) {
	t.Parallel()
	counts := map[string]*tally{}
	for _, name := range []string{"arbiter", "against", "fork"} {
		counts[name] = &tally{}
		counts[name+" and endpoints"] = &tally{}
	}
	n := *seeds
	if testing.Short() {
		n = 20
	}
	for seed := *firstSeed; seed < *firstSeed+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(seed)
			for range 1 + w.rnd.IntN(4) {
				w.incident()
			}
			for _, aside := range w.asides {
				w.audit(t, aside, counts)
			}
		})
	}
	for name, c := range counts {
		t.Logf("%s: %d keys were lost, and the script writes %d", name, c.lost, c.restored)
		percent := 20
		if strings.HasSuffix(name, "endpoints") {
			percent = 85
		}
		if c.lost > 100 && 100*c.restored < percent*c.lost {
			t.Errorf("%s: that is less than %d %%", name, percent)
		}
	}
}

// Histories that chance rarely makes, and how much the record shows of each. Each function returns
// the directory to list.
func TestForkOfRecord(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		play    func(*world) *disk
		isExact bool
	}{
		"a forced claim after a takeover": {isExact: true, play: func(w *world) *disk {
			w.write(w.other, false)
			w.takeOver()
			w.force(w.other)
			return w.other
		}},
		"a forgotten claim after an overridden one": {isExact: true, play: func(w *world) *disk {
			w.takeOver()
			w.force(w.other)
			w.forced = 3
			w.rejoin()
			whole := w.rec
			w.takeOver()
			w.rec = whole
			w.swap()
			w.takeOver()
			return w.other
		}},
		"a rolled-back survivor outgrows the pair in its term": {play: func(w *world) *disk {
			w.takeOver()
			old := w.leader.copy()
			w.elect(w.leader)
			w.forced = 3
			w.rejoin()
			w.elect(old)
			for len(old.log) <= len(w.leader.log) {
				w.write(old, true)
			}
			w.force(old)
			return w.other
		}},
		"a learner has the removal of an earlier claimer": {play: func(w *world) *disk {
			w.rec = failover.Claim(w.rec, w.other.data(), "", w.stamp()) // and is given back
			w.takeOver()
			w.addLearner()
			return w.other
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(1)
			aside := c.play(w)
			h := truth{aside: aside, shared: aside.shared(w.leader), keys: keySpaceOf(aside.log),
				endpoint: keySpaceOf(w.leader.log)}
			l, err := Open(aside.save(t, 0, len(aside.log), h.keys), t.TempDir(), Sources{Record: &w.rec})
			if err != nil {
				t.Fatal(err)
			}
			err = errors.Join(h.check(l, &tally{}), l.Close())
			if err != nil || (l.Fork.Low == l.Fork.High) != c.isExact {
				t.Errorf("%+v, want exact %t: %v", l.Fork, c.isExact, err)
			}
		})
	}
}
