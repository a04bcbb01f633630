package news

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/certfile"
	"twok/internal/notify"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
)

var epoch = time.Unix(1_800_000_000, 0)

// span is a protected pair with these changes, for so many seconds. The zero value is a restart.
type span struct {
	seconds int
	changes []func(*View)
}

func lasts(seconds int, changes ...func(*View)) span { return span{seconds, changes} }

func unarmed(role, reason string) func(*View) {
	return func(v *View) {
		v.Own = agentreport.Report{Role: role, Reason: reason}
		v.Other = nil
	}
}

// play returns each event with its second.
func play(spans []span) string {
	var s State
	var got []string
	second := 0
	for _, span := range spans {
		if span.seconds == 0 {
			s = State{Told: s.Told}
		}
		for range span.seconds {
			v := View{Now: epoch.Add(time.Duration(second) * time.Second), After: time.Minute,
				Own:   agentreport.Report{Armed: true, Role: "leading"},
				Other: &agentreport.Report{Armed: true}, Writer: Writer{IsSeen: true}}
			for _, change := range span.changes {
				change(&v)
			}
			next, messages := Step(s, v)
			for _, m := range messages {
				got = append(got, fmt.Sprint(m.Event, "@", second))
			}
			s = next
			second++
		}
	}
	return strings.Join(got, " ")
}

func TestStep(t *testing.T) {
	const day = 86400
	var (
		fine     = lasts(100)
		restart  = span{}
		alone    = unarmed("alone", "alone")
		took     = func(v *View) { v.Takeover.ID = "r/2" }
		noAgent  = func(v *View) { v.Other = nil }
		barred   = func(v *View) { v.Other.Armed = false }
		stale    = func(v *View) { v.Own.Generation++ }
		follows  = func(v *View) { v.Own.Role = "following" }
		notified = func(v *View) { v.Other.Notified = true }
		paused   = func(v *View) { v.Other.Paused = true }
		drain    = func(v *View) { v.Own.Drain = true }
		handOver = func(v *View) { v.HandOver = true }
		lost     = func(v *View) { v.Own.LostWrites.Member = "1" }
	)
	ends := func(start time.Time, second time.Duration) func(*View) {
		return func(v *View) {
			v.Credentials = append(v.Credentials, certfile.Lifetime{Name: "x", Start: start, End: epoch.Add(second * time.Second)})
		}
	}
	sas := ends(time.Time{}, day+50)
	check := func(name, want string, spans ...span) {
		if got := play(spans); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	check("never protected", "", lasts(1000, noAgent), fine)
	check("restored", "unprotected@61", lasts(100, noAgent, func(v *View) { v.WasPair = true }))
	// The other member leads alone, and this one sees only its confirmations, or the last of them.
	out := func(reason string, confirms bool) func(*View) {
		return func(v *View) {
			unarmed("fenced", reason)(v)
			v.Writer = Writer{ConfirmedAt: 1}
			if confirms {
				v.Writer.ConfirmedAt = v.Now.Unix() / 60
			}
		}
	}
	check("stuck after a hand-over", "unprotected@171 protected@514",
		fine, lasts(10, alone, drain, handOver), restart, lasts(400, barred), fine)
	check("back, and the record still has the hand-over", "unprotected@191", fine, restart,
		lasts(400, out("handed-over", true), drain, handOver, func(v *View) { v.IsBack = true }))
	check("a partition", "unprotected@190", fine, lasts(2000, out("stopped-on-loss", true)))
	check("the survivor is lost too", "no-writes@191 no-writes@1091 writes-resumed@1100 protected@1104",
		fine, restart, lasts(1000, out("stopped-on-loss", false)), fine)
	check("a restart in an outage", "no-writes@191 no-writes@391", fine, restart,
		lasts(200, out("stopped-on-loss", false)), restart, lasts(200, out("stopped-on-loss", false)))
	check("nobody may claim", "no-writes@160", fine,
		lasts(200, unarmed("leaderless", "arbiter-unavailable"), func(v *View) { v.Writer = Writer{} }))
	check("an alarm", "no-writes@160", fine, lasts(200, unarmed("leading", "etcd-alarm")))
	check("a short loss", "", fine, lasts(60, noAgent), fine)
	check("a long loss", "unprotected@160 protected@304", fine, lasts(200, noAgent), fine)
	check("an outdated report", "unprotected@160", fine, lasts(200, stale))
	check("flapping", "unprotected@160",
		fine, lasts(40, barred), lasts(2), lasts(40, barred), lasts(2), lasts(99, barred))
	check("the leader has told", "", fine, lasts(65, follows, barred),
		lasts(500, follows, barred, notified), lasts(10, noAgent), lasts(99, barred, notified), fine)
	check("the leader cannot tell", "unprotected@190", fine, lasts(200, follows, barred))
	check("a short takeover", "took-over@100 protected@114", fine, lasts(10, alone, took), fine)
	check("restarts", "took-over@100 unprotected@160 protected@305", fine, lasts(100, alone, took),
		restart, lasts(100, alone, took), restart, fine, restart, fine)
	check("a restart before the message", "unprotected@161", fine, restart, lasts(100, noAgent))
	check("a slow reboot", "", fine, lasts(800, alone, drain, handOver), lasts(50, alone), fine)
	check("no return", "unprotected@1000", fine, lasts(2000, alone, drain, handOver))
	check("a drain", "", fine, lasts(9000, alone, drain), lasts(50, alone), fine)
	check("a forgotten pause", "unprotected@86500", fine, lasts(day+9, barred, paused))
	check("a fault after a pause", "unprotected@360",
		fine, lasts(100, barred, paused), fine, lasts(100, barred))
	check("the survivor is lost in a drain", "unprotected@390 no-writes@391", fine,
		lasts(200, out("drained", true), drain), lasts(200, out("survivor-silent", false), drain))
	check("lost writes", "lost-writes@100 protected@304",
		fine, lasts(100, lost), restart, lasts(100, lost), fine)
	check("a SAS", "credential-expires@0 credential-expires@50 credential-expires@86450",
		lasts(100, sas), restart, fine, lasts(day, sas))
	check("a short-lived certificate", "credential-expires@3000", lasts(3100, ends(epoch, 3600)))
	check("a rotation that stops", "credential-expires@0 credential-expires@700 credential-expires@800",
		lasts(100, ends(time.Time{}, 600)), lasts(100, ends(time.Time{}, 700)),
		lasts(100, ends(time.Time{}, 800)), restart, lasts(600, ends(time.Time{}, 800)))
	check("one name twice", "credential-expires@0", lasts(9, sas, ends(time.Time{}, 2*day)))
}

func TestOnlyAnUnplannedClaimIsATakeover(t *testing.T) {
	var s failover.State
	s.Phase = failover.Alone
	s.Obs.Member = 1
	s.Rec = failover.Rebound(failover.Create("r", 7, failover.Stamp{}), 2, arbiter.Member{ID: 1},
		arbiter.Position{}, failover.Stamp{})
	check := func(words string, isWarning bool) {
		t.Helper()
		if r := RoleOf(&s, Role{}); !strings.Contains(r.Sentence, words) || r.IsWarning != isWarning {
			t.Errorf("%+v, want %q", r, words)
		}
	}
	if r := RoleOf(&s, Role{}); r.Sentence != "" {
		t.Errorf("before the record is read: %+v", r)
	}
	s.RecStatus = failover.Readable
	check("this member accepts writes alone", false)
	s.LastClaim = failover.Own{RecordID: "r", Generation: 2}
	check("this member took over,", true)
	s.Rec.History[0].Forced = true
	check("forced claim", true)
	alone := RoleOf(&s, Role{})
	s.Phase = failover.Leaderless
	check("no leader", false)
	if !RoleOf(&s, alone).IsWarning {
		t.Error("the loss of a lone survivor's etcd is no warning")
	}
	s.Phase = failover.Lost
	s.Obs.Member = 2
	check("the other member took over", true)
}

// A drained member can read its removal in the member list before it reads the drain's claim.
func TestRemovedMemberReadsTheRecordBeforeItNamesItsRole(t *testing.T) {
	var s failover.State
	s.Phase = failover.Lost
	s.Obs.Member = 2
	s.Rec = failover.Create("r", 7, failover.Stamp{})
	s.RecStatus = failover.Readable
	s.Why = failover.RecordUnread
	last := Role{Sentence: "this member has no leader, and accepts no writes"}
	if r := RoleOf(&s, last); r != last {
		t.Errorf("with the record from before the removal: %+v", r)
	}
	for _, why := range []failover.Reason{failover.RemovedByHand, failover.RecordUnavailable} {
		unexplained := s
		unexplained.Why = why
		if r := RoleOf(&unexplained, last); !strings.Contains(r.Sentence, "out of the pair") || !r.IsWarning {
			t.Errorf("%v: %+v", why, r)
		}
	}
	s.Rec = failover.DrainClaim(s.Rec, arbiter.Member{ID: 1}, arbiter.Position{Index: 9, Term: 2},
		failover.Stamp{})
	if r := RoleOf(&s, last); !strings.Contains(r.Sentence, "left the pair as planned") || r.IsWarning {
		t.Errorf("with the drain's claim: %+v", r)
	}
}

func TestClaimThatExtendsADrain(t *testing.T) {
	var s failover.State
	s.Phase = failover.Alone
	s.Obs.Member = 1
	at := arbiter.Position{Index: 9, Term: 2}
	s.Rec = failover.DrainClaim(failover.Create("r", 7, failover.Stamp{}), arbiter.Member{ID: 1}, at,
		failover.Stamp{})
	s.Rec = failover.Undrain(s.Rec, failover.Stamp{})
	s.LastClaim = failover.Own{RecordID: "r", Generation: s.Rec.Generation}
	if TakeoverOf(&s).ID != "" || !InDrain(&s) {
		t.Error("a drain is a takeover")
	}
	s.Rec = failover.Claim(s.Rec, failover.Data{Member: 1, Last: at, Term: 2}, "", failover.Stamp{})
	if s.Rec.HistoryCount() != 1 || TakeoverOf(&s).ID == "" || InDrain(&s) {
		t.Error("the claim is no takeover")
	}
}

func TestWasPair(t *testing.T) {
	var s failover.State
	check := func(name string, want bool) {
		if WasPair(&s) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
	check("a new cluster", false)
	s.Tok = failover.Token{Present: true, Members: failover.WithNobody(5)}
	check("a single member's token", false)
	s.Tok.Members = [2]uint64{5, 6}
	check("a pair's token", true)
	s.Rec.History[0] = arbiter.HistoryEntry{First: 2, Last: 2,
		By: failover.Move{}.FirstRecord("r", failover.Stamp{}).History[0].By}
	check("the first join", false)
	s.Tok = failover.Token{}
	s.Rec.WholeGeneration = 2
	check("a whole note", true)
}

func TestGivenUpIsNotTold(t *testing.T) {
	told := Told{Unprotected: true}
	if told.Without([]notify.Event{notify.TookOver}).Unheard || !told.Without([]notify.Event{notify.Unprotected}).Without(nil).Unheard {
		t.Error("only the message of the loss counts, and that is remembered")
	}
	if (Told{Unheard: true}).Without(nil).Unheard {
		t.Error("it outlasts the loss")
	}
}
