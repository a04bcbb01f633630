package status

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	f "twok/internal/pair/failover"
	"twok/internal/pair/stores"
	"twok/internal/ui"
	"twok/testing/lab"
	"twok/testing/lab/stubpair"
)

// show polls a pair, and returns what twok status prints and its exit code.
func show(t *testing.T, at stubpair.Addresses, asJSON bool) (stdout, stderr string, code int) {
	t.Helper()
	cfg := Config{Endpoints: at.Endpoints, Dialer: &etcdapi.Dialer{}, Timeout: lab.WaitTimeout}
	var err error
	cfg.HealthHost, cfg.HealthPort, err = net.SplitHostPort(at.HealthListen)
	if err == nil && at.Arbiter != "" {
		cfg.Arbiter, err = stores.OpenFlag(at.Arbiter, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	p := Poll(t.Context(), cfg)
	now := time.Now()
	p.Evaluate(now)
	var out, errs strings.Builder
	if asJSON {
		err = p.WriteJSON(&out)
	} else {
		err = p.WriteTable(&out, now)
	}
	if err != nil {
		t.Fatal(err)
	}
	code = ui.Report(&errs, p.Err())
	return out.String(), errs.String(), code
}

// statusPlaces are the places from which twok status is asked; see stubpair.Pair.Serve.
var statusPlaces = [5]string{"outside", "a", "b", "b, no arbiter", "record"}

// firstLine is the first sentence, with T for an age, and the exit code.
type firstLine struct {
	first string
	code  int
}

type statusRow struct {
	name string
	pair stubpair.Pair
	want [len(statusPlaces)]firstLine
}

func statusRows() []statusRow {
	whole, claimed, confirmed, drained := stubpair.Records(0)
	_, claimedOld, confirmedOld, drainedOld := stubpair.Records(10 * time.Minute)
	_, _, confirmedAhead, _ := stubpair.Records(-time.Hour)
	st := f.Stamp{Nonce: "m", Now: time.Now().UnixMilli()}
	paused := f.Pause(whole, time.Hour, "", st)
	ordered := f.Force(confirmedOld, arbiter.Member{ID: 0xb, Name: "b"}, "root", "", st)
	forced := f.ForcedClaim(ordered, f.Data{Member: 0xb, Name: "b", Term: 2,
		Last: claimed.ClaimEnd, Confs: f.Confs{Self: true, Last: true}}, 1, st)
	forced = f.Confirm(forced, forced.Fork, st)

	with := func(s stubpair.Site, why string, errors ...string) stubpair.Site {
		s.Why = why
		s.Errors = errors
		return s
	}
	var (
		off      = stubpair.Site{}
		leads    = stubpair.Site{Etcd: "leads", Role: f.Leading}
		follows  = stubpair.Site{Etcd: "follows", Role: f.Following}
		waits    = stubpair.Site{Etcd: "no-leader", Role: f.Leaderless, Why: "no-leader"}
		observes = stubpair.Site{Etcd: "no-leader", Role: f.Leaderless, Why: "mode-observe", Mode: daemon.Observe}
		alone    = stubpair.Site{Etcd: "alone", Role: f.Alone, Why: "alone"}
		lost     = stubpair.Site{Etcd: "no-leader", Role: f.Lost, Why: "survivor-silent"}
		learner  = stubpair.Site{Etcd: "learner", Role: f.CatchingUp, Why: "catching-up"}
		out      = stubpair.Site{Role: f.Fenced, Why: "drained"}

		protected  = firstLine{"The pair accepts writes, and a leads.", 0}
		together   = firstLine{protected.first, 1}
		noEtcd     = firstLine{"Whether the pair accepts writes is unknown: no etcd responds.", 1}
		nothing    = firstLine{"No member, agent or record was reachable.", 3}
		noLeader   = firstLine{"No member accepts writes: there is no leader.", 1}
		onlyB      = firstLine{"b does not accept writes, and whether a does cannot be determined from here.", 1}
		aAlone     = firstLine{"a accepts writes alone.", 1}
		bAlone     = firstLine{"b accepts writes alone.", 1}
		aDrains    = firstLine{"a accepts writes alone, because the other member is drained.", 0}
		starts     = firstLine{"No member accepts writes: a claimed T ago, and does not lead yet.", 1}
		takesOver  = firstLine{"a is taking over: it claimed T ago, and cannot be reached from here.", 1}
		down       = firstLine{"No member accepts writes: a took over, and its etcd does not lead.", 1}
		order      = firstLine{"A forced claim names b, and its agent has not carried it out yet.", 1}
		givenUp    = firstLine{"a accepts writes that will be discarded, because the record names b.", 1}
		corrupt    = firstLine{"etcd refuses writes, because it has a CORRUPT alarm.", 1}
		noSpace    = firstLine{"etcd refuses writes, because it has a NOSPACE alarm.", 1}
		otherError = firstLine{"Writes may fail, because the etcd of b reports something new.", 1}
		skewed     = firstLine{"a took over, and whether it accepts writes cannot be determined from here.", 1}
	)
	unseen := func(who string) firstLine {
		return firstLine{who + " and, according to the record, accepted writes T ago; it cannot be reached from here.", 1}
	}
	silent := func(who, last string) firstLine {
		return firstLine{who + " and may be lost: it cannot be reached from here, and it " + last + " T ago.", 1}
	}
	lives, livesDrain := unseen("a took over"), unseen("a took over for a drain")
	gone, goneEarly := silent("a took over", "last confirmed"), silent("a took over", "claimed")
	goneDrain := silent("a took over for a drain", "last confirmed")
	const full = "memberID:10 alarm:NOSPACE "
	row := func(name string, a, b stubpair.Site, cut bool, r arbiter.Record, want ...firstLine) statusRow {
		return statusRow{name, stubpair.Pair{A: a, B: b, Cut: cut, Rec: r}, [5]firstLine(want)}
	}
	return []statusRow{
		row("whole", leads, follows, false, whole, protected, together, together, together, noEtcd),
		row("b is not armed", leads, with(follows, "disk-full"), false, whole,
			together, together, together, together, noEtcd),
		row("no agent at b", leads, stubpair.Site{Etcd: "follows"}, false, whole,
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
		row("a has claimed", stubpair.Site{Role: f.Appending}, lost, true, claimed,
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
		row("the survivor's etcd is down", stubpair.Site{Role: f.Leaderless, Why: "etcd-down"}, lost, false,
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
		row("a is overridden and does not know", stubpair.Site{Etcd: "alone"}, alone, true, forced,
			givenUp, givenUp, bAlone, bAlone, unseen("b took over")),
	}
}

// The first sentence and the exit code, for each state of the pair and each place. Nothing points
// to a forced claim, or says that writes stop, while a survivor shows a sign of life.
func TestStatusTable(t *testing.T) {
	age := regexp.MustCompile(`\b[0-9hm]*[0-9]s ago`)
	for _, r := range statusRows() {
		for i, place := range statusPlaces {
			t.Run(r.name+"/"+place, func(t *testing.T) {
				out, errs, code := show(t, r.pair.Serve(t, place), false)
				first, _, _ := strings.Cut(out, "\n")
				if got := (firstLine{age.ReplaceAllString(first, "T ago"), code}); got != r.want[i] {
					t.Errorf("want %v, got %v\n%s%s", r.want[i], got, out, errs)
				}
				gone := strings.Contains(first, "may be lost") || strings.Contains(first, "does not lead.")
				if !gone && strings.Contains(out, "arbiter claim") {
					t.Errorf("it points to a forced claim:\n%s", out)
				}
				unsure := strings.Contains(first, "from here") || strings.Contains(first, "is unknown")
				if unsure && !strings.Contains(out, "\nTo see more, ") {
					t.Errorf("no remedy:\n%s", out)
				}
				if strings.Contains(out+errs, "rpc error") {
					t.Errorf("gRPC's words:\n%s%s", out, errs)
				}
				if r.pair.Cut && strings.Contains(out, "If the network partitions now") {
					t.Errorf("the link is cut already:\n%s", out)
				}
			})
		}
	}
}

// What happens at a cut is said as far as it can be seen, and no further.
func TestStatusOutlook(t *testing.T) {
	whole, _, _, _ := stubpair.Records(0)
	foreign := whole
	foreign.ClusterID++
	leads := stubpair.Site{Etcd: "leads", Role: f.Leading, ClaimWaitMS: 5000}
	follows := stubpair.Site{Etcd: "follows", Role: f.Following, ClaimWaitMS: 5000}
	released := stubpair.Site{Etcd: "follows", Role: f.Following}
	older := stubpair.Site{Etcd: "leads", Role: f.Leading, ClaimAfterMS: 5000, ClaimWaitMS: 5000}
	replaced := stubpair.Site{Etcd: "follows", Role: f.Following, ClaimAfterMS: 3000, ClaimWaitMS: 3300}
	patient := stubpair.Site{Etcd: "leads", Role: f.Leading, ClaimWaitMS: 6000}
	full := stubpair.Site{Etcd: "follows", Role: f.Following, Why: "disk-full"}
	waits := stubpair.Site{Etcd: "no-leader", Role: f.Leaderless, Why: "no-leader"}
	for _, c := range []struct {
		pair       stubpair.Pair
		place      string
		protection Protection
		outlook    string
	}{
		{stubpair.Pair{A: leads, B: follows, Cut: false, Rec: whole}, "outside", Yes,
			"If the network partitions now, a takes over. If its site is lost, b does."},
		{stubpair.Pair{A: patient, B: released, Cut: false, Rec: whole}, "outside", Yes,
			"If the network partitions now, one of the members takes over. If one site is lost, the other one does."},
		{stubpair.Pair{A: older, B: replaced, Cut: false, Rec: whole}, "outside", Yes,
			"If the network partitions now, b takes over. If its site is lost, a does. claim-after is 3s " +
				"at b and 5s at a, so the shorter one wins whoever leads: set the same value on both."},
		{stubpair.Pair{A: patient, B: follows, Cut: false, Rec: whole}, "outside", Yes,
			"If the network partitions now, b takes over. If its site is lost, a does."},
		{stubpair.Pair{A: leads, B: follows, Cut: false, Rec: whole}, "a", Unknown,
			"a could take over. The state of b is unknown, because its agent does not respond."},
		{stubpair.Pair{A: leads, B: follows, Cut: false, Rec: whole}, "b", Unknown,
			"b could take over. The state of a is unknown, because its agent does not respond."},
		{stubpair.Pair{A: leads, B: full, Cut: false, Rec: whole}, "b", No, "b is not armed (disk-full). " +
			"Whether a is armed is unknown, because its agent does not respond."},
		{stubpair.Pair{A: leads, B: full, Cut: false, Rec: whole}, "outside", No, "If the network partitions now, " +
			"a takes over. If its site is lost, writes stop: b is not armed (disk-full)."},
		{stubpair.Pair{A: leads, B: follows, Cut: false, Rec: foreign}, "outside", Unknown,
			"What a network partition would do is not known: the record belongs to another cluster."},
		{stubpair.Pair{A: waits, B: waits, Cut: true, Rec: whole}, "b", No, "A failover is under way: " +
			"unless a leader is elected first, one member takes over when claim-after has passed."},
	} {
		out, _, _ := show(t, c.pair.Serve(t, c.place), true)
		var got Pair
		if err := json.Unmarshal([]byte(out), &got); err != nil {
			t.Fatal(err)
		}
		if got.Outlook != c.outlook || got.Protection != c.protection ||
			(len(got.Remedies) > 0) != (c.protection == Unknown || got.Members[0].Armed == nil &&
				got.State == Together) {
			t.Errorf("at %s, want %s, %q:\n%s", c.place, c.protection, c.outlook, out)
		}
	}
}

// A script that reads "protected" before it stops a machine must not stop the only member.
func TestDrainedPairIsNotProtected(t *testing.T) {
	_, _, _, drained := stubpair.Records(0)
	pair := stubpair.Pair{Rec: drained,
		A: stubpair.Site{Etcd: "alone", Role: f.Alone, Why: "drained"},
		B: stubpair.Site{Role: f.Fenced, Why: "drained"}}
	out, _, code := show(t, pair.Serve(t, "outside"), true)
	var got Pair
	if err := json.Unmarshal([]byte(out), &got); err != nil {
		t.Fatal(err)
	}
	if got.State != Drained || got.Protected || got.Protection != No || code != 0 {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

// No agent can claim in a store that answers without a usable record.
func TestStatusPromisesNothingWithoutRecord(t *testing.T) {
	whole, _, _, _ := stubpair.Records(0)
	leads := stubpair.Site{Etcd: "leads", Role: f.Leading}
	full := stubpair.Site{Etcd: "follows", Role: f.Following, Why: "disk-full"}
	waits := stubpair.Site{Etcd: "no-leader", Role: f.Leaderless, Why: "no-leader"}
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
		for _, pair := range []stubpair.Pair{{A: leads, B: full, Cut: false, Rec: whole}, {A: waits, B: waits, Cut: true, Rec: whole}} {
			at := pair.Serve(t, "outside")
			at.Arbiter = store.URL + "/pair"
			out, _, _ := show(t, at, true)
			var got Pair
			if err := json.Unmarshal([]byte(out), &got); err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(got.Outlook, "is not known: "+got.Arbiter.State+".") ||
				got.Protection != No {
				t.Errorf("%s:\n%s", name, out)
			}
		}
	}
}

// An open health port is advised only where the agents' reports cannot be read.
func TestStatusOfAgentWithoutReport(t *testing.T) {
	whole, _, _, _ := stubpair.Records(0)
	leads := stubpair.Site{Etcd: "leads", Role: f.Leading}
	alarmed := stubpair.Site{Etcd: "leads", Role: f.Leading, Errors: []string{"alarm:NOSPACE"}}
	stuck := stubpair.Site{Etcd: "no-leader", Role: f.Leaderless, Why: "disk-full"}
	for want, pair := range map[string]stubpair.Pair{
		"no report in etcd, because it is stopped": {A: leads, B: stubpair.Site{Etcd: "follows"}, Cut: false, Rec: whole},
		"no report in etcd, because etcd has an":   {A: alarmed, B: stubpair.Site{Etcd: "follows"}, Cut: false, Rec: whole},
		"a --health-listen":                        {A: stuck, B: stuck, Cut: true, Rec: whole},
	} {
		out, _, _ := show(t, pair.Serve(t, "a"), false)
		if !strings.Contains(out, want) || strings.Contains(out, "--health-listen") != pair.Cut {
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
	whole, _, _, _ := stubpair.Records(0)
	waits := stubpair.Site{Etcd: "no-leader", Role: f.Leaderless, Why: "no-leader"}
	for name, p := range map[string]stubpair.Pair{
		"whole": {A: stubpair.Site{Etcd: "leads", Role: f.Leading},
			B: stubpair.Site{Etcd: "follows", Role: f.Following}, Rec: whole},
		"one is armed": {A: stubpair.Site{Etcd: "leads", Role: f.Leading},
			B: stubpair.Site{Etcd: "follows", Role: f.Following, Why: "disk-full"}, Rec: whole},
		"no leader": {A: waits, B: waits, Rec: whole},
	} {
		t.Run(name, func(t *testing.T) {
			at := p.Serve(t, "outside")
			at.Arbiter = store.URL + "/pair"
			out, _, code := show(t, at, false)
			outlook := strings.Split(out, "\n")[1]
			if code != ui.ExitError || !strings.HasSuffix(outlook, "is not known: that needs the arbiter, "+
				"which cannot be read from here.") {
				t.Errorf("exit code %d:\n%s", code, out)
			}
		})
	}
}

// Agents write the record once a minute, so they say "armed" for a while after its disk has failed.
func TestStatusOfArbiterThatTakesNoWrite(t *testing.T) {
	whole, _, _, _ := stubpair.Records(0)
	at := stubpair.Pair{A: stubpair.Site{Etcd: "leads", Role: f.Leading},
		B: stubpair.Site{Etcd: "follows", Role: f.Following}, Rec: whole}.Serve(t, "outside")
	dir := filepath.Join(t.TempDir(), "arbiter")
	server, err := httpcas.NewServer(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	store := httptest.NewServer(server)
	defer store.Close()
	at.Arbiter = store.URL + "/pair"
	register, err := stores.OpenFlag(at.Arbiter, nil)
	if err != nil {
		t.Fatal(err)
	}
	value, err := arbiter.Encode(whole)
	if err == nil {
		err = register.CompareAndSwap(t.Context(), arbiter.Version{}, value)
	}
	if err != nil {
		t.Fatal(err)
	}
	// Root writes whatever the permissions say, but it opens no directory for writing.
	if err := os.Mkdir(filepath.Join(dir, "t.healthz"), 0o700); err != nil {
		t.Fatal(err)
	}
	out, _, code := show(t, at, false)
	for _, want := range []string{"writes stop: the arbiter rejects writes.", "t.healthz"} {
		if code != ui.ExitError || !strings.Contains(out, want) {
			t.Errorf("exit code %d, want 1 and %q:\n%s", code, want, out)
		}
	}
}
