package walsurgery

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"twok/testing/lab"
)

// aLog is a WAL of member 10 in a cluster with 11, ready for an append.
func aLog(t *testing.T) *Log {
	smallSegments(t, 4096)
	return openRecords(t, recEntry, entry1, recEntry, entry2, recState, state2)
}

// What a join plans, and what it refuses.
func TestJoinPlan(t *testing.T) {
	l := aLog(t)
	url := []string{"http://a:2380", "https://[::1]:2380"}
	for _, c := range []struct {
		name   string
		remove []uint64
		opt    PlanOption
		end    uint64
		says   string
	}{
		{"alone", nil, Join(url, 0), 3, "its own addition at http://a:2380,https://[::1]:2380 as 3@3 to 3@3"},
		{"before all", []uint64{11}, Join(url, 0), 4, "0 of the removals) and the removal of b as 3@3 to 4@3"},
		{"between", []uint64{12, 11}, Join(url, 1), 5, "1 of the removals) and the removal of c, b as 3@3 to 5@3"},
		{"after all", []uint64{12, 11}, Join(url, 2), 5, "after 2 of the removals"},
	} {
		p, err := l.Plan(c.remove, c.opt)
		if err != nil || p.Fork != (Position{3, 3}) || p.End != (Position{c.end, 3}) || !strings.Contains(p.String(), c.says) {
			t.Errorf("%s: %v %s", c.name, err, p)
		}
	}
	for name, opt := range map[string]PlanOption{
		"no URL": Join([]string{}, 0), "an empty URL": Join([]string{""}, 0), "one empty URL of two": Join([]string{"http://a:2380", ""}, 0),
		"after more than there are": Join(url, 2), "before the first": Join(url, -1),
	} {
		if p, err := l.Plan([]uint64{11}, opt); err == nil {
			t.Errorf("%s: planned %s", name, p)
		}
	}
	if p, err := l.Plan([]uint64{11}, Join(nil, 0)); err != nil || p.End.Index != 3 || p.Join != nil {
		t.Errorf("no join at all: %v %s", err, p)
	}
	// The caller's slice is its own.
	mine := []string{"http://a:2380"}
	p, err := l.Plan(nil, Join(mine, 0))
	must(t, err)
	mine[0] = "http://elsewhere:2380"
	if p.Join[0] != "http://a:2380" {
		t.Error("the plan changed with the caller's slice")
	}
}

// A plan survives JSON, is applied once, and holds what it says; one that was made before anything changed, or that was changed
// itself, is stale.
func TestJoinApply(t *testing.T) {
	opts := []PlanOption{MinTerm(5 << 32), Join([]string{"http://a:2380"}, 1)}
	l := aLog(t)
	p, err := l.Plan([]uint64{12, 11}, opts...)
	must(t, err)
	b, err := json.Marshal(p)
	must(t, err)
	if !strings.Contains(string(b), `"join":["http://a:2380"],"join_after":1`) {
		t.Errorf("%s", b)
	}
	var q Plan
	must(t, json.Unmarshal(b, &q))
	for name, change := range map[string]func(p *Plan){
		"without its join":  func(p *Plan) { p.Join, p.JoinAfter = nil, 0 },
		"a removal less":    func(p *Plan) { p.Remove = p.Remove[:1] },
		"another end":       func(p *Plan) { p.End.Index++ },
		"an older term":     func(p *Plan) { p.Term-- },
		"another owner":     func(p *Plan) { p.Owner.MemberID++ },
		"joins after three": func(p *Plan) { p.JoinAfter = 3 },
		"no URL":            func(p *Plan) { p.Join = []string{""} },
	} {
		r := q
		change(&r)
		if err := l.Apply(r); !errors.Is(err, ErrStalePlan) {
			t.Errorf("%s: %v", name, err)
		}
	}
	must(t, l.Apply(q))
	s := l.Summary()
	if s.HardState != (HardState{Term: 5 << 32, Vote: 10, Commit: 5}) || s.Last != (Position{5, 5 << 32}) {
		t.Errorf("%+v", s)
	}
	var got []string
	added := slices.Collect(l.From(3))
	for _, e := range added {
		got = append(got, fmt.Sprintf("%d@%d %v %x %s", e.Index, e.Term>>32, e.Change.Type, e.Change.NodeID, e.Change.Context))
	}
	want := []string{
		fmt.Sprintf("3@5 %v c ", RemoveNode),
		fmt.Sprintf(`4@5 %v a {"id":10,"peerURLs":["http://a:2380"]}`, AddNode),
		fmt.Sprintf("5@5 %v b ", RemoveNode),
	}
	if !slices.Equal(got, want) {
		t.Errorf("the log ends with\n%s", strings.Join(got, "\n"))
	}
	must(t, l.Close())
	again, err := Open(nil, l.dir)
	must(t, err)
	defer again.Close()
	if err := again.Apply(q); !errors.Is(err, ErrStalePlan) {
		t.Errorf("the plan once more: %v", err)
	}
	if n := slices.Collect(again.From(3)); !slices.EqualFunc(n, added, sameEntry) {
		t.Errorf("read again: %+v", n)
	}
}

// readBack notices an append that is not the planned one.
func TestJoinReadBack(t *testing.T) {
	for name, other := range map[string]func(p *Plan){
		"another URL":    func(p *Plan) { p.Join = []string{"http://b:2380"} },
		"another order":  func(p *Plan) { p.JoinAfter = 0 },
		"another member": func(p *Plan) { p.Remove = []uint64{12, 13} },
		"no join":        func(p *Plan) { p.Join, p.Remove = nil, []uint64{12, 11, 13} },
	} {
		l := aLog(t)
		p, err := l.Plan([]uint64{12, 11}, Join([]string{"http://a:2380"}, 1))
		must(t, err)
		q := p
		other(&q)
		must(t, l.save(q))
		if err := l.readBack(p); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A member that its own data know as removed becomes a new one by a join. And the addition's context
// is, byte for byte, what etcd itself writes when it adds a member. (A join without a removal before it
// is one of the operations of TestKilledAtEveryCall.)
func TestJoinAfterRemoval(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	lab.EachVersion(t, func(t *testing.T, version string) {
		t.Parallel()
		pair := newPair(t, version)
		survivor, m := pair[0], pair[1]
		survivor.Start()
		etcd := m.Start()
		c := survivor.Serving()
		w := write(t, "/lab/", 50, survivor)
		w.Stop()
		const elsewhere = "http://127.0.0.1:1"
		added := lab.AddMember(t, c, elsewhere, false)
		lab.RemoveMember(t, c, added)
		old, other := m.id(), survivor.id()
		lab.RemoveMember(t, c, old)
		lab.Until(t, "the removed member ends", func() bool { return !etcd.Alive() })
		survivor.Kill()
		alone(func() {
			_, err := RewriteID(nil, m.wal(), joinID)
			must(t, err)
			want, err := Plan{Owner: Metadata{MemberID: added}, Join: []string{elsewhere}}.joinContext()
			must(t, err)
			l, err := Open(nil, m.wal())
			must(t, err)
			found := false
			for e := range l.Entries() {
				if e.Kind == KindConfChange && e.Change.Type == AddNode && e.Change.NodeID == added {
					found = true
					if string(e.Change.Context) != string(want) {
						t.Errorf("etcd writes %s, a join %s", e.Change.Context, want)
					}
				}
			}
			if !found {
				t.Errorf("no addition of %x in the log", added)
			}
			p, err := l.Plan([]uint64{other}, MinTerm(9<<32), Join([]string{m.PeerURL}, 0))
			must(t, err)
			must(t, l.Apply(p))
			must(t, l.Close())
		})
		leadsAlone(t, w, m)
		if _, err := os.Stat(fmt.Sprintf("%s.before-%x", m.wal(), old)); err != nil {
			t.Error(err)
		}
	})
}
