package explore

import (
	"fmt"
	"slices"
	"strings"
)

// seeds are starts in the middle of things. Each is a schedule from an earlier one.
var seeds = []struct{ name, from, moves string }{
	{"new", "", ""},
	// The pair with its record, token and notes; a leads.
	{"whole", "new", "elect a; sync; run a; sync; run a; sync; run b; run a; run b; sync"},
	// a has claimed and leads alone, confirmed; b does not know yet.
	{"alone", "whole", "cut; step-down a; run a; run a; lead a; run a; put a; sync"},
	// The link is back, b knows that it lost.
	{"lost", "alone", "heal; learn b"},
	// b was added as a learner and runs under its new ID, with its log.
	{"learner", "lost", "run b"},
	// b was promoted in a's log; a has not applied it.
	{"promoting", "learner", "sync; tick b; do b site ok; do b site lose"},
	// b is a voter again; the token is not written yet.
	{"returned", "learner", "sync; run b; sync; run b"},
	// Whole again, one generation on.
	{"again", "returned", "run a; sync; run a; sync; run b; run b; sync"},
	// A token write for a and b is on its way since before a user removed b, which is back as a learner.
	{"late", "returned", "tick a; do a arbiter ok; do a site late; drop-other a; rep a b; apply a; sync; run b; sync"},
	// b hands over: a has claimed, and has not removed it yet.
	{"handing", "whole", "hand-over a; tick a; do a arbiter ok; do a site ok; do a arbiter ok"},
	// b has applied its own removal, and a leads alone.
	{"handed", "handing", "run a; sync; run a; run a"},
	// a has claimed and died between swap and append.
	{"dangling", "whole", "cut; step-down a; run a; tick a; do a site ok; do a arbiter ok; do a arbiter ok; die a"},
	// Both agents have --takeover live, and a's claim is due.
	{"live", "whole", "live a; live b; cut; step-down a; run a"},
	// a has read its data beside the running etcd, and has not claimed yet.
	{"live-decided", "live", "tick a; do a arbiter ok; do a site ok; do a site ok; do a site ok"},
	// a has won and read its claim back, and has not sent anything.
	{"live-won", "live-decided", "do a arbiter ok; do a arbiter ok"},
	// a's etcd has voted, and has the removal.
	{"live-removal", "live-won", "do a site ok; do a site ok"},
	// b has won, and a still takes itself for the leader.
	{"live-follower", "whole", "live a; live b; cut; run b; tick b; do b arbiter ok; do b site ok; do b site ok; do b site ok; do b arbiter ok; do b arbiter ok"},
	// a still takes itself for the leader, and its agent is about to have it step down.
	{"live-stalled", "whole", "live a; live b; cut; stalled a; stalled a; do a arbiter ok; do a site ok"},
	// Both run 3.6, and a's agent knows nothing of Raft's voters. a has started with a Raft that does not count b.
	{"lone", "whole", "etcd36 a; etcd36 b; check b; run b; run b; run a; stale a; restart a fresh"},
	// Both run 3.6 and have their notes, and a's next start would not count b.
	{"noted", "whole", "etcd36 a; etcd36 b; check a; check b; run b; run b; run a; run a; run b; stale a"},
	// b is a learner of 3.6, and has no note yet.
	{"unnoted", "learner", "etcd36 a; etcd36 b; check a; check b; sync"},
}

// seedNames lists the starts.
func seedNames() (names []string) {
	for _, s := range seeds {
		names = append(names, s.name)
	}
	return names
}

// Seed makes the start of this name, with these rules off. Moves that a switch makes
// impossible are left out.
func Seed(name string, off Switches) (*World, error) {
	if name == "" {
		name = "new"
	}
	i := slices.IndexFunc(seeds, func(s struct{ name, from, moves string }) bool { return s.name == name })
	if i < 0 {
		return nil, fmt.Errorf("no seed %q", name)
	}
	if seeds[i].from == "" {
		return newWorld(off), nil
	}
	w, err := Seed(seeds[i].from, off)
	if err != nil {
		return nil, err
	}
	for _, line := range strings.Split(seeds[i].moves, ";") {
		m, err := parseMove(line)
		if err != nil {
			return nil, err
		}
		next := *w
		if next.Apply(m) {
			w = &next
		} else if off == 0 {
			return nil, fmt.Errorf("seed %s: %s is not possible: %s", name, m, w)
		}
	}
	return w, nil
}
