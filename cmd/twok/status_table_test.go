package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/daemon"
	f "twok/internal/pair/failover"
	"twok/internal/status"
	"twok/internal/ui"
)

// statusPlaces are the places from which twok status is asked; see shownPair.serve.
var statusPlaces = [5]string{"outside", "a", "b", "b, no arbiter", "record"}

// said is the first sentence, with T for an age, and the exit code.
type said struct {
	first string
	code  int
}

type statusRow struct {
	name string
	pair shownPair
	want [len(statusPlaces)]said
}

func statusRows() []statusRow {
	whole, claimed, confirmed, drained := shownRecords(0)
	_, claimedOld, confirmedOld, drainedOld := shownRecords(10 * time.Minute)
	_, _, confirmedAhead, _ := shownRecords(-time.Hour)
	st := f.Stamp{Nonce: "m", Now: time.Now().UnixMilli()}
	paused := f.Pause(whole, time.Hour, "", st)
	ordered := f.Force(confirmedOld, arbiter.Member{ID: 0xb, Name: "b"}, "root", "", st)
	forced := f.ForcedClaim(ordered, f.Data{Member: 0xb, Name: "b", Term: 2,
		Last: claimed.ClaimEnd, Confs: f.Confs{Self: true, Last: true}}, 1, st)
	forced = f.Confirm(forced, forced.Fork, st)

	with := func(s shownSite, why string, errors ...string) shownSite {
		s.why, s.errors = why, errors
		return s
	}
	var (
		off      = shownSite{}
		leads    = shownSite{etcd: "leads", role: f.Leading}
		follows  = shownSite{etcd: "follows", role: f.Following}
		waits    = shownSite{etcd: "no-leader", role: f.Leaderless, why: "no-leader"}
		observes = shownSite{etcd: "no-leader", role: f.Leaderless, why: "mode-observe", mode: daemon.Observe}
		alone    = shownSite{etcd: "alone", role: f.Alone, why: "alone"}
		lost     = shownSite{etcd: "no-leader", role: f.Lost, why: "survivor-silent"}
		learner  = shownSite{etcd: "learner", role: f.CatchingUp, why: "catching-up"}
		out      = shownSite{role: f.Fenced, why: "drained"}

		protected  = said{"The pair takes writes, and a leads.", 0}
		together   = said{protected.first, 1}
		noEtcd     = said{"Whether the pair takes writes cannot be seen: no etcd answers.", 1}
		nothing    = said{"Nothing of the pair was reached.", 3}
		noLeader   = said{"Nothing takes writes now: there is no leader.", 1}
		onlyB      = said{"b takes no writes, and whether a does cannot be seen from here.", 1}
		aAlone     = said{"a takes writes alone.", 1}
		bAlone     = said{"b takes writes alone.", 1}
		aDrains    = said{"a takes writes alone, because the other member is drained.", 0}
		starts     = said{"Nothing takes writes now: a claimed T ago, and does not lead yet.", 1}
		takesOver  = said{"a is taking over: it claimed T ago, and cannot be seen from here.", 1}
		down       = said{"Nothing takes writes now: a took over, and its etcd does not lead.", 1}
		order      = said{"A forced claim names b, and its agent has not carried it out yet.", 1}
		givenUp    = said{"a takes writes that will be given up, because the record names b.", 1}
		corrupt    = said{"etcd refuses writes, because it has a CORRUPT alarm.", 1}
		noSpace    = said{"etcd refuses writes, because it has a NOSPACE alarm.", 1}
		otherError = said{"Writes may fail, because the etcd of b reports something new.", 1}
		skewed     = said{"a took over, and whether it takes writes cannot be seen from here.", 1}
	)
	unseen := func(who string) said {
		return said{who + " and took writes T ago, says the record; it cannot be seen from here.", 1}
	}
	silent := func(who, last string) said {
		return said{who + " and may be lost: it cannot be seen from here, and it " + last + " T ago.", 1}
	}
	lives, livesDrain := unseen("a took over"), unseen("a took over for a drain")
	gone, goneEarly := silent("a took over", "last confirmed"), silent("a took over", "claimed")
	goneDrain := silent("a took over for a drain", "last confirmed")
	const full = "memberID:10 alarm:NOSPACE "
	row := func(name string, a, b shownSite, cut bool, r arbiter.Record, want ...said) statusRow {
		return statusRow{name, shownPair{a, b, cut, r}, [5]said(want)}
	}
	return []statusRow{
		row("whole", leads, follows, false, whole, protected, together, together, together, noEtcd),
		row("b is not armed", leads, with(follows, "disk-full"), false, whole,
			together, together, together, together, noEtcd),
		row("no agent at b", leads, shownSite{etcd: "follows"}, false, whole,
			together, together, together, together, noEtcd),
		row("paused, and the agents do not know yet", leads, follows, false, paused,
			together, together, together, together, noEtcd),
		row("corrupt", with(leads, "", "memberID:11 alarm:CORRUPT "), follows, false, whole,
			corrupt, corrupt, corrupt, corrupt, noEtcd),
		row("no space", with(leads, "", full), with(follows, "", full), false, whole,
			noSpace, noSpace, noSpace, noSpace, noEtcd),
		row("another error", leads, with(follows, "", "something new"), false, whole,
			otherError, otherError, otherError, otherError, noEtcd),
		row("cut, before the claim", waits, waits, true, whole,
			noLeader, noLeader, noLeader, onlyB, noEtcd),
		row("cut, and both observe", observes, observes, true, whole,
			noLeader, noLeader, noLeader, onlyB, noEtcd),
		row("cut in a pause", with(waits, "paused"), with(waits, "paused"), true, paused,
			noLeader, noLeader, noLeader, onlyB, noEtcd),
		row("a has claimed", shownSite{role: f.Appending}, lost, true, claimed,
			starts, starts, takesOver, onlyB, takesOver),
		row("a is lost after its claim", off, lost, true, claimedOld,
			goneEarly, goneEarly, goneEarly, onlyB, goneEarly),
		row("a is alone", alone, lost, true, confirmed, aAlone, aAlone, lives, onlyB, lives),
		row("a is alone, b is off", alone, off, true, confirmed, aAlone, aAlone, lives, nothing, lives),
		row("a is alone, its clock is ahead", alone, lost, true, confirmedAhead,
			aAlone, aAlone, skewed, onlyB, skewed),
		row("a is alone without the arbiter", with(alone, "arbiter-unavailable"), lost, true,
			confirmedOld, aAlone, aAlone, gone, onlyB, gone),
		row("the survivor is lost", off, lost, true, confirmedOld, gone, gone, gone, onlyB, gone),
		row("the survivor's etcd is down", shownSite{role: f.Leaderless, why: "etcd-down"}, lost, false,
			confirmed, down, down, lives, onlyB, lives),
		row("b rejoins", alone, learner, false, confirmed, aAlone, aAlone, aAlone, aAlone, lives),
		row("the survivor is lost while b rejoins", off, learner, true, confirmedOld,
			gone, gone, gone, onlyB, gone),
		row("b is drained", with(alone, "drained"), out, false, drained,
			aDrains, aDrains, aDrains, aDrains, livesDrain),
		row("b is drained and cut off", with(alone, "drained"), out, true, drained,
			aDrains, aDrains, livesDrain, onlyB, livesDrain),
		row("b is drained, no space", with(alone, "drained", full), out, false, drained,
			noSpace, noSpace, noSpace, noSpace, livesDrain),
		row("the survivor is lost in a drain", off, with(out, "survivor-silent"), true, drainedOld,
			goneDrain, goneDrain, goneDrain, onlyB, goneDrain),
		row("b is ordered to take over", off, lost, true, ordered, order, order, order, onlyB, order),
		row("a is overridden and does not know", shownSite{etcd: "alone"}, alone, true, forced,
			givenUp, givenUp, bAlone, bAlone, unseen("b took over")),
	}
}

// The first sentence and the exit code, for each state of the pair and each place. Nothing points
// to a forced claim, or says that nothing can write, while a survivor shows a sign of life.
func TestStatusTable(t *testing.T) {
	age := regexp.MustCompile(`\b[0-9hm]*[0-9]s ago`)
	for _, r := range statusRows() {
		for i, place := range statusPlaces {
			t.Run(r.name+"/"+place, func(t *testing.T) {
				out, errs, code := twok(t, r.pair.serve(t, place)...)
				first, _, _ := strings.Cut(out, "\n")
				if got := (said{age.ReplaceAllString(first, "T ago"), code}); got != r.want[i] {
					t.Errorf("want %v, got %v\n%s%s", r.want[i], got, out, errs)
				}
				gone := strings.Contains(first, "may be lost") || strings.Contains(first, "does not lead.")
				if !gone && strings.Contains(out, "arbiter claim") {
					t.Errorf("it points to a forced claim:\n%s", out)
				}
				if strings.Contains(first, "cannot be seen") && !strings.Contains(out, "\nTo see more, ") {
					t.Errorf("no cure:\n%s", out)
				}
				if strings.Contains(out+errs, "rpc error") {
					t.Errorf("gRPC's words:\n%s%s", out, errs)
				}
				if r.pair.cut && strings.Contains(out, "If the network partitions now") {
					t.Errorf("the link is cut already:\n%s", out)
				}
			})
		}
	}
}

// What happens at a cut is said as far as it can be seen, and no further.
func TestStatusOutlook(t *testing.T) {
	whole, _, _, _ := shownRecords(0)
	foreign := whole
	foreign.ClusterID++
	leads := shownSite{etcd: "leads", role: f.Leading}
	follows := shownSite{etcd: "follows", role: f.Following}
	older := shownSite{etcd: "follows", role: f.Following, version: "3.5.21"}
	full := shownSite{etcd: "follows", role: f.Following, why: "disk-full"}
	waits := shownSite{etcd: "no-leader", role: f.Leaderless, why: "no-leader"}
	for _, c := range []struct {
		pair       shownPair
		place      string
		protection status.Protection
		outlook    string
	}{
		{shownPair{leads, follows, false, whole}, "outside", status.Yes,
			"If the network partitions now, a takes over. If its site is lost, b does."},
		{shownPair{leads, older, false, whole}, "outside", status.Yes,
			"If the network partitions now, b takes over. If its site is lost, a does."},
		{shownPair{leads, follows, false, whole}, "a", status.Unknown,
			"a could take over. Whether b could cannot be seen, because its agent does not answer."},
		{shownPair{leads, follows, false, whole}, "b", status.Unknown,
			"b could take over. Whether a could cannot be seen, because its agent does not answer."},
		{shownPair{leads, full, false, whole}, "b", status.No, "b is not armed (disk-full). " +
			"Whether a is armed cannot be seen, because its agent does not answer."},
		{shownPair{leads, full, false, whole}, "outside", status.No, "If the network partitions now, " +
			"a takes over. If its site is lost, nothing can write: b is not armed (disk-full)."},
		{shownPair{leads, follows, false, foreign}, "outside", status.Unknown,
			"What a network partition would do is not known: the record is another cluster's."},
		{shownPair{waits, waits, true, whole}, "b", status.No, "A failover is under way: " +
			"unless a leader is elected first, one member takes over when claim-after has passed."},
	} {
		out, _, _ := twok(t, append(c.pair.serve(t, c.place), "--json")...)
		var got status.Pair
		if err := json.Unmarshal([]byte(out), &got); err != nil {
			t.Fatal(err)
		}
		if got.Outlook != c.outlook || got.Protection != c.protection ||
			(len(got.Remedies) > 0) != (c.protection == status.Unknown || got.Members[0].Armed == nil &&
				got.State == status.Together) {
			t.Errorf("at %s, want %s, %q:\n%s", c.place, c.protection, c.outlook, out)
		}
	}
}

// No agent can claim in a store that answers without a usable record.
func TestStatusPromisesNothingWithoutRecord(t *testing.T) {
	whole, _, _, _ := shownRecords(0)
	leads := shownSite{etcd: "leads", role: f.Leading}
	full := shownSite{etcd: "follows", role: f.Following, why: "disk-full"}
	waits := shownSite{etcd: "no-leader", role: f.Leaderless, why: "no-leader"}
	for name, value := range map[string][]byte{"absent": nil, "empty": {}, "garbage": []byte("x")} {
		store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if value == nil {
				w.WriteHeader(http.StatusNotFound)
				return
			}
			w.Header().Set("ETag", `"1"`)
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(value))
		}))
		t.Cleanup(store.Close)
		for _, pair := range []shownPair{{leads, full, false, whole}, {waits, waits, true, whole}} {
			args := pair.serve(t, "outside")
			args[len(args)-1] = store.URL + "/pair"
			out, _, _ := twok(t, append(args, "--json")...)
			var got status.Pair
			if err := json.Unmarshal([]byte(out), &got); err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(got.Outlook, "is not known: "+got.Arbiter.State+".") ||
				got.Protection != status.No {
				t.Errorf("%s:\n%s", name, out)
			}
		}
	}
}

// An open health port is advised only where the agents' reports cannot be read.
func TestStatusOfAgentWithoutReport(t *testing.T) {
	whole, _, _, _ := shownRecords(0)
	leads := shownSite{etcd: "leads", role: f.Leading}
	alarmed := shownSite{etcd: "leads", role: f.Leading, errors: []string{"alarm:NOSPACE"}}
	stuck := shownSite{etcd: "no-leader", role: f.Leaderless, why: "disk-full"}
	for want, pair := range map[string]shownPair{
		"no report in etcd, because it is stopped": {leads, shownSite{etcd: "follows"}, false, whole},
		"no report in etcd, because etcd has an":   {alarmed, shownSite{etcd: "follows"}, false, whole},
		"a --health-listen":                        {stuck, stuck, true, whole},
	} {
		out, _, _ := twok(t, pair.serve(t, "a")...)
		if !strings.Contains(out, want) || strings.Contains(out, "--health-listen") != pair.cut {
			t.Errorf("want %q:\n%s", want, out)
		}
	}
}

// Agents read the record once a minute, so they may say "armed" although the arbiter refuses.
func TestStatusPromisesNothingWithoutArbiter(t *testing.T) {
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer store.Close()
	whole, _, _, _ := shownRecords(0)
	waits := shownSite{etcd: "no-leader", role: f.Leaderless, why: "no-leader"}
	for name, p := range map[string]shownPair{
		"whole": {a: shownSite{etcd: "leads", role: f.Leading},
			b: shownSite{etcd: "follows", role: f.Following}, rec: whole},
		"one is armed": {a: shownSite{etcd: "leads", role: f.Leading},
			b: shownSite{etcd: "follows", role: f.Following, why: "disk-full"}, rec: whole},
		"no leader": {a: waits, b: waits, rec: whole},
	} {
		t.Run(name, func(t *testing.T) {
			out, _, code := twok(t, append(p.serve(t, "outside"), "--arbiter", store.URL+"/pair")...)
			outlook := strings.Split(out, "\n")[1]
			if code != ui.ExitError || !strings.HasSuffix(outlook, "is not known: that needs the arbiter, "+
				"which cannot be read from here.") {
				t.Errorf("exit code %d:\n%s", code, out)
			}
		})
	}
}
