package sim

import "testing"

// lives are the ways to take over beside a running etcd that go wrong, each with a schedule that
// shows it.
var lives = []struct {
	name  string
	off   Live
	shows string
}{
	{
		"the agent answers as the lost member, and the link heals",
		Live{On: true, Voter: true}, "11 whole 120 19:cut 48:heal,0",
	},
	{
		"the same behind a firewall that ends with the agent",
		Live{On: true, Voter: true, Muzzle: true}, "378 whole 200 21:cut 31:afuse,1,13 45:heal,1",
	},
	{
		"nobody has elected the agent",
		Live{On: true, Open: true}, "3483 whole 120 13:cut 33:heal,0",
	},
	{
		"it has not seen on disk that it was elected",
		Live{On: true, Hasty: true}, "543 whole 120 10:cut 22:heal,0 27:kill,0",
	},
	{
		"it does not look at the log's end after that",
		Live{On: true, Blind: true}, "16828 whole 120 9:pause,0,18 26:fuse,1,20 27:kill,0",
	},
	{
		"one message brings the removal and commits it",
		Live{On: true, AtOnce: true}, "701 whole 120 14:cut 29:fuse,0,10",
	},
}

// The experiment of docs/design/live-takeover.md: the survivor's etcd runs during the append. With
// all its conditions nothing goes wrong in random schedules. Without any one of them it does, in a
// short one.
//
// Rules: none (an experiment).
func TestRulesLive(t *testing.T) {
	s, taken := newStats(t), 0
	safe := Off{Live: Live{On: true}}
	for seed := uint64(1); seed <= 500; seed++ {
		sc := drawLive(seed, *flagSteps)
		r := run(sc, safe, nil, nil)
		taken += r.taken
		if len(r.violations) > 0 || r.end != "whole" && !s.known(r.end, sc) {
			t.Errorf("%s: it ends %s %v", sc, r.end, r.violations)
		}
	}
	t.Logf("%d appends while etcd ran", taken)
	if taken < 150 {
		t.Error("the schedules reach too little")
	}
	for _, c := range lives {
		sc, err := parse(c.shows)
		if err != nil {
			t.Fatal(err)
		}
		if r := run(sc, Off{Live: c.off}, nil, nil); len(r.violations) == 0 {
			t.Errorf("%s: no violation, it ends %s", c.name, r.end)
		} else {
			t.Logf("%s: %s", c.name, r.violations[0])
		}
		if r := run(sc, safe, nil, nil); len(r.violations) > 0 {
			t.Errorf("%s: with all conditions: %v", c.name, r.violations)
		}
	}
}
