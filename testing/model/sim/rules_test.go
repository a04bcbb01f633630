package sim

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// rule is one that can be taken away.
type rule struct {
	name  string
	rules string
	off   Off
	shows []string // schedules
}

// whyNotShown returns why a schedule does not show that the rule is needed, or the empty string.
func (r rule) whyNotShown(s schedule) string {
	ends := r.name == "force-keep" || r.name == "copy" || r.name == "anew" // nothing is lost, but the pair does not become whole
	if got := run(s, r.off, nil, nil); len(got.violations) == 0 && (!ends || got.end == "whole") {
		return fmt.Sprintf("%s: no violation, it ends %s", r.rules, got.end)
	}
	if got := run(s, Off{}, nil, nil); len(got.violations) > 0 || (ends && got.end != "whole") {
		return fmt.Sprintf("with the rule: %v, it ends %s", got.violations, got.end)
	}
	return ""
}

// rules are the rules that can be taken away, with schedules that show it. Found by TestHunt and
// reduced; a change of the model may make a schedule miss, then the command in TestRules renews it.
var rules = []rule{
	{"promotion", "P4 a, P14: the promotion through the survivor counts as completeness", Off{TokenApplied: true}, []string{
		"5 learning 200 26:isle,1 41:term,0",
		"16 learning 200 26:isle,0 41:term,1",
	}},
	{"anyone", "P14: the token through the returned member, whose apply is ahead of the survivor's", Off{TokenAnyone: true}, []string{
		"8 learning 200 4:trap,1,30 22:cut",
		"8 learning 200 1:trap,1,31 23:cut",
	}},
	{"pair", "P5: a third voter in the tail", Off{Pair: true}, []string{
		"137 whole 200 6:apply,0,27 6:third",
		"8 whole 200 16:apply,1,24 16:third 20:isle,1",
	}},
	{"past", "P5: a third voter that came and went", Off{Past: true}, []string{
		"208 pending 200 21:apply,0,28 21:third 28:isle,0 69:third- 73:kill,1",
		"28 whole 200 19:apply,0,11 19:third 20:isle,0 55:third- 101:off,1",
	}},
	{"votes", "P5: a learner's peer URLs were changed before its promotion", Off{Votes: true}, []string{
		"5 rewritten 200 0:swallow,0,200 10:update 13:update 16:update 80:cut 80:term,0",
		"175 rewritten 200 0:swallow,1,200 10:update 13:update 16:update 80:cut 80:term,1",
	}},
	{"A0", "A0: a restart below a promotion", Off{A0: true}, []string{
		"5 pending 200 25:cut",
		"112 rewritten 200 118:isle,0 126:crash,0",
	}},
	{"late-token", "P14 and A0: the token's transaction outlives a restart, and the port opens early", Off{TokenRedial: true, Port: true}, []string{
		"4078 pending 200 3:traptoken,0,19 27:cut1,0",
		"233 pending 200 0:batch,0,60 0:traptoken,0,23 25:burst,1 32:cut",
	}},
	{"same-term", "P8: the removal in the term that the log has already", Off{NextTerm: true}, []string{
		"26 whole 200 10:apply,0,17 17:cut",
		"116 fresh 200 133:cut 146:third",
	}},
	{"swap", "P1, A1: the register takes every swap", Off{Swap: true}, []string{
		"22 pending 200 23:cut 29:afuse,0,26",
		"651 whole 200 36:afuse,0,2",
	}},
	{"keep", "P13: a loser always keeps its log", Off{KeepLog: true}, []string{
		"1 alone 200 32:drop,3,15 37:isolate,0 193:force,0",
		"4 learning 200 22:off,0 98:force,0",
	}},
	{"move", "P3: a move copies the record to the new store", Off{Move: true}, []string{
		"1 whole 200 60:rebind,0 62:join,0 90:cut",
	}},
	{"sync", "A2: what is synced is not durable", Off{Sync: true}, []string{
		"3 alone 200 33:kill,0",
		"3 learning 200 156:crash,1",
	}},
	{"force-term", "P18: a forced append uses the next term, like any other append", Off{ForceTerm: true}, []string{
		"10 alone 200 11:isle,0 70:force,0",
		"7 alone 200 49:cut 193:force,0",
	}},
	{"force-keep", "P13, P18: a forced claim in the history is treated like any other claim", Off{KeepForced: true}, []string{
		"20 whole 200 20:third 45:isle,1 45:burst,24 65:third- 68:third- 70:force,1 71:crash,0",
		"5 whole 200 20:third 45:isle,0 45:burst,24 65:third- 68:third- 70:force,0 71:crash,1",
	}},
	{"order", "P7, P18: a member appends on an order, before its own compare-and-swap", Off{OrderSwap: true}, []string{
		"12 joining 200 99:fuse,0,37 103:force,0 111:force,0 117:arb,0,2",
		"22 alone 200 43:off,0 52:force,1 58:arb,1,2 58:force,0",
	}},
	{"place", "P18: a forced append is made in place, where a crash can interrupt it", Off{InPlace: true}, []string{
		"62 whole 200 18:trap,1,18 29:burst,6 29:burst,3 30:cut 107:heal,0 127:cut 138:arb,0,1 140:force,0 153:arbup 158:afuse,0,9 180:heal,0",
		"113 whole 200 18:trap,1,14 29:burst,6 29:burst,3 30:cut 106:heal,0 127:cut 138:arb,0,1 140:force,0 153:arbup 158:afuse,0,6 180:heal,0",
	}},
	{"void", "P18: an order counts although the pair was whole under it", Off{VoidOrder: true}, []string{
		"1 whole 200 10:force,0 60:third 80:isle,0",
		"10 whole 200 10:force,1 60:third 80:isle,1",
	}},
	{"fence", "P16: a lone survivor ignores a record that names another member", Off{Fence: true}, []string{
		"10 alone 200 11:isle,0 70:force,0",
		"12 joining 200 76:cut1,0 149:force,0",
	}},
	{"copy", "P16: a claim by a copy of a member's disk counts as the member's", Off{Copy: true}, []string{
		"1 whole 140 60:copy,0,0",
		"2 whole 140 60:copy,1,0",
	}},
	{"live-won", "P31: the messages are sent although the claim was lost", Off{Live: LiveOff{Won: true}}, []string{
		"2 whole 200 0:live,0 27:cut",
	}},
	{"live-vote", "P31: the member only learns the term, and does not vote", Off{Live: LiveOff{Vote: true}}, []string{
		"1090 whole 120 0:live,0 0:live,1 30:between,0,2,0,6 30:between,1,2,0,6 30:between,0,0,5,4 30:between,1,0,7,4 40:cut",
		"409 whole 120 0:live,0 0:live,1 30:between,0,2,0,7 30:between,1,2,0,7 30:between,0,0,5,1 30:between,1,0,7,1 40:cut",
	}},
	{"live-vote-saved", "P31: the removal is sent before the vote is on disk", Off{Live: LiveOff{VoteSaved: true}}, []string{
		"245 whole 160 0:live,0 30:between,0,1,7,42 39:hang,1,120 40:cut 67:heal,0 89:cut",
		"2519 whole 160 0:live,0 30:between,0,1,7,69 39:hang,1,120 40:cut 70:heal,0 81:cut",
	}},
	{"live-end", "P31: the log's end is not compared after the vote", Off{Live: LiveOff{End: true}}, []string{
		"2519 whole 160 0:live,0 30:between,0,1,7,69 39:hang,1,120 40:cut 70:heal,0 81:cut",
		"1390 whole 160 0:live,0 30:between,0,1,7,56 39:hang,1,120 40:cut 71:heal,0 79:cut",
	}},
	{"live-removal-saved", "P31: the commit is sent before the removal is on disk", Off{Live: LiveOff{RemovalSaved: true}}, []string{
		"2 whole 120 0:live,1 30:between,1,2,4,5 30:between,1,3,6,14 40:cut",
		"1 whole 120 0:live,0 30:between,0,2,4,5 30:between,0,3,6,14 40:cut",
	}},
	{"live-give-back", "P21: a live claim is given back, and its messages arrive after that", Off{Live: LiveOff{GiveBack: true}}, []string{
		"8 whole 200 0:live,1 40:between,1,3,8,12 40:cut 94:undud,1 100:echo,1,0",
	}},
	{"read-back", "P1: a claim counts without being read back", Off{ReadBack: true}, []string{
		"12 whole 200 40:swallow,0,200 40:cut 60:afuse,0,30",
	}},
	{"rehearsal", "P35: a member is armed without a look at its data", Off{Rehearsal: true}, []string{
		"6 whole 80 0:armed-trial 10:hang,0,50 10:hang,1,50 11:third 40:third-",
	}},
	{"anew", "P13: a learner keeps data on which its etcd does not start", Off{BeginAnew: true}, []string{
		"1 whole 100 5:rot,0 5:rot,1 6:cut",
	}},
	{"applying", "P7: a survivor that applies its log is stopped for another claim", Off{Applying: true}, []string{
		"1 whole 200 60:slowstart,0,150 60:off,1",
	}},
	{"evidence", "P34: a claim does not require the other member's Raft note", Off{Evidence: true}, []string{
		"21 pending 200 60:elder,0,140 60:stale,0,1 60:term,0 90:cut 90:term,0",
		"2 whole 200 60:unsafe,0,140 80:refound,0 80:cut",
	}},
	{"absent", "P34: the assumption of P34: etcd starts twice while the agent is down, and writes a stale snapshot the first time", Off{Absent: true}, []string{
		"5 pending 200 60:hang,0,100 60:stale,0,1 60:term,0 80:cut 80:term,0",
	}},
	{"exposure", "P33: a log from which a replay may write a stale snapshot is vouched for", Off{Exposure: true}, []string{
		"5 pending 200 60:upgraded,0 90:absent,0,200 120:cut 150:term,0",
	}},
	{"losses", "P36: only a member that is alone by its log reports lost writes", Off{Losses: true}, []string{
		"5 pending 260 0:broken 60:hang,0,140 60:stale,0,1 60:term,0 80:cut 80:hasty,0 80:term,0",
	}},
	{"rival", "P37: two members that lead alone and reach each other both go on", Off{Rival: true}, []string{
		"1 whole 200 20:off,1 60:arb,0,1 60:cut 60:on,1 70:force,1 110:heal,0",
	}},
	{"start", "P38: a lone member's etcd starts without the record", Off{Start: true}, []string{
		"6 whole 200 20:off,1 60:off,0 60:arb,0,1 60:cut 60:on,1 70:force,1 110:on,0",
		"1 whole 200 20:off,1 60:cut 60:on,1 70:force,1 110:hang,0,40 110:afuse,0,1",
	}},
	{"unsafe", "A0: etcd is restarted although it has --force-new-cluster", Off{Unsafe: true}, []string{
		"1 whole 200 60:unsafe,0,140 80:off,1",
	}},
}

func offOf(name string) (Off, error) {
	if name == "" {
		return Off{}, nil
	}
	var names []string
	for _, r := range rules {
		if r.name == name {
			return r.off, nil
		}
		names = append(names, r.name)
	}
	return Off{}, fmt.Errorf("no rule %q: %s", name, strings.Join(names, ", "))
}

// Each rule that is taken away shows in schedules that are harmless with it.
//
//   - "late-token" takes two rules away, because either one is enough: etcd serves nobody before its
//     own publication is applied, which follows the promotion.
//   - In "votes" the survivor's note must not reach the store, because P34 refuses that claim too.
//   - "keep" needs a forced claim. In "force-keep" the member never rejoins, because Raft takes what a
//     learner of another history has committed for a match.
//   - In "place" a promoted learner lacks some of the survivor's entries, and is killed (158:afuse)
//     after the entries of its forced append.
//   - The explorer shows P5's rule for a compacted log, in testing/model/explore/testdata/off_P5.log.txt.
//
// To find another seed for a schedule that misses, or a new schedule:
//
//	go test ./testing/model/sim -run TestRenew -v -sim.renew 5000
//	go test ./testing/model/sim -run TestHunt -v -sim.hunt 5000 -sim.off NAME
//
// The hunt needs -sim.focus 6 -sim.start learning for "anyone", -sim.focus 2 for "pair" and "past",
// -sim.focus 7 -sim.start pending for "late-token", and -sim.forced 1 for forced claims. It does not
// find "void", "place" or "force-keep".
func TestRules(t *testing.T) {
	for _, r := range rules {
		t.Run(r.name, func(t *testing.T) {
			for _, text := range r.shows {
				s, err := parse(text)
				if err != nil {
					t.Fatal(err)
				}
				if why := r.whyNotShown(s); why != "" {
					t.Errorf("%s\n%s", text, why)
				}
			}
			if len(r.shows) == 0 {
				t.Errorf("%s: no schedule", r.name)
			}
		})
	}
}

var flagRenew = flag.Int("sim.renew", 0, "TestRenew tries so many seeds for each schedule of TestRules that misses")

// TestRenew prints a schedule with the same events and another seed for each one that misses. Any
// change of the core or the model shifts what a seed draws.
func TestRenew(t *testing.T) {
	if *flagRenew == 0 {
		t.Skip("give -sim.renew")
	}
	for _, r := range rules {
		t.Run(r.name, func(t *testing.T) { r.renew(t, *flagRenew) })
	}
}

func (r rule) renew(t *testing.T, seeds int) {
	taken := slices.Clone(r.shows)
	for _, text := range r.shows {
		s, err := parse(text)
		if err != nil {
			t.Fatal(err)
		}
		found := r.whyNotShown(s) == ""
		if found {
			continue
		}
		for seed := 1; seed <= seeds && !found; seed++ {
			s.seed = uint64(seed)
			found = !slices.Contains(taken, s.String()) && r.whyNotShown(s) == ""
		}
		if !found {
			t.Errorf("no seed for %q", text)
			continue
		}
		taken = append(taken, s.String())
		t.Logf("%s: %q becomes %q: %v", r.name, text, s, run(s, r.off, nil, nil).violations)
	}
}
