package past

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"twok/testing/lab"
)

// forbidden says why no user could take this step, or is empty. lines has each member's release.
func forbidden(r roster, lines map[string]int, s Step) string {
	var running []int
	for _, site := range r.members() {
		running = append(running, lines[site])
	}
	adds := s.Kind == AddVoter || s.Kind == AddLearner
	switch {
	case s.Kind != Upgrade && slices.Min(running) != slices.Max(running):
		return "an upgrade is not over"
	case s.Kind == Upgrade && slices.Index(lab.Minors, s.Minor) != slices.Min(running)+1:
		return "it is not the next release line"
	case adds && (r.has(s.Site) || r.learner != ""):
		return "it is a member, or there is a learner"
	case !adds && s.Site != "" && !r.has(s.Site):
		return "it is no member"
	case s.Kind == Promote && r.learner != s.Site, s.Kind == Lead && r.learner == s.Site:
		return "it has the wrong role"
	case s.Kind == Remove && (len(r.after(s).voters) == 0 || r.bound && isOfPair(s.Site)):
		return "it has to stay"
	case s.Kind == InstallAgents && (r.agents || !r.isPair()), s.Kind == RemoveAgents && !r.agents:
		return "the agents cannot change now"
	}
	return ""
}

func checkPlan(p Plan, final string) error {
	r := newRoster(p.Founders)
	line := slices.Index(lab.Minors, p.Minor)
	lines := map[string]int{"a": line, "b": line, "c": line, "d": line}
	for i, s := range p.Steps {
		if why := forbidden(r, lines, s); why != "" {
			return fmt.Errorf("step %d, %s: %s", i, s, why)
		}
		if s.Kind == Upgrade {
			line = slices.Index(lab.Minors, s.Minor)
		}
		if s.Kind == Upgrade || s.Kind == AddVoter || s.Kind == AddLearner {
			lines[s.Site] = line
		}
		r = r.after(s)
	}
	if !r.isPair() || !r.agents || lab.Minors[lines["a"]] != final || lines["b"] != lines["a"] {
		return fmt.Errorf("it ends as %+v on %v", r, lines)
	}
	return nil
}

// Plans keep the invariants of the package comment, and have every step with and without agents.
func TestPlans(t *testing.T) {
	if err := checkPlan(Grown(), "3.6"); err != nil {
		t.Error(err)
	}
	type situation struct {
		kind   Kind
		agents bool
	}
	seen := map[situation]bool{}
	for seed := range uint64(600) {
		final := lab.Minors[seed%uint64(len(lab.Minors))]
		p := Random(rand.New(rand.NewPCG(seed, 0)), final)
		if err := checkPlan(p, final); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, p.Steps)
		}
		if again := Random(rand.New(rand.NewPCG(seed, 0)), final); !reflect.DeepEqual(p, again) {
			t.Fatalf("seed %d gives two plans", seed)
		}
		r := newRoster(p.Founders)
		for _, s := range p.Steps {
			seen[situation{s.Kind, r.agents}] = true
			r = r.after(s)
		}
	}
	for _, kind := range []Kind{AddVoter, AddLearner, Promote, Remove, Lead, Restart, Upgrade, Write} {
		if !seen[situation{kind, true}] || !seen[situation{kind, false}] {
			t.Errorf("%q does not come both with and without agents", kind)
		}
	}
}

// logging returns a member whose Raft has last logged these voters, and whose list has 1 to n.
func logging(t *testing.T, voters string, n int) *member {
	list := []listed{{ID: 4, IsLearner: true}}
	for id := range uint64(n) {
		list = append(list, listed{ID: id + 1})
	}
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if err := json.NewEncoder(w).Encode(list); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(peer.Close)
	m := &member{Member: lab.Member{PeerURL: peer.URL}, log: filepath.Join(t.TempDir(), "log")}
	text := "1 switched to configuration voters=(7)\n" +
		"1 switched to configuration voters=(" + voters + ") learners=(4)\n"
	if err := os.WriteFile(m.log, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return m
}

// A failure is etcd's only on the evidence of its log, and only outside a pair.
func TestWhoseFault(t *testing.T) {
	failure := errors.New("b has no leader")
	for _, c := range []struct {
		name, sites, logged string
		listed              int
		agents              bool
		want                error
	}{
		{"three members, one of them alone", "a b c", "1", 3, false, ErrEtcd},
		{"the same beside agents", "a b c", "1", 3, true, ErrEtcd},
		{"a removed voter in place of a new one", "a b c", "1 2 9", 3, false, ErrEtcd},
		{"three members with right voters", "a b c", "3 1 2", 3, false, failure},
		{"a member lags", "a b c", "1 2", 2, false, failure},
		{"a pair that its agents have not repaired", "a b", "1", 2, true, failure},
	} {
		l := &Life{roster: newRoster(strings.Fields(c.sites)), sites: map[string]*member{
			"a": logging(t, "1 2", 2), "b": logging(t, c.logged, c.listed), "c": logging(t, "1", 1),
		}}
		l.agents = c.agents
		err := l.recover(t.Context(), Step{}, failure)
		if !errors.Is(err, c.want) || errors.Is(err, ErrEtcd) != (c.want == ErrEtcd) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
