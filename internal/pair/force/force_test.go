package force

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
)

const (
	idA, idB, idOld = uint64(0xa), uint64(0xb0b0b0b0b0b0b0b0), uint64(0xb1b1b1b1b1b1b1b1)
	cluster         = uint64(7)
)

var theTime = time.UnixMilli(1_800_000_000_000)

// lone is a record of generation 4 that names A, confirmed up to index 90 five minutes ago.
func lone() arbiter.Record {
	at := theTime.Add(-5 * time.Minute).UnixMilli()
	r := arbiter.Record{
		ID: "rec", Nonce: "n", ClaimNonce: "c", ClusterID: cluster, Generation: 4, Survivor: arbiter.Member{ID: idA, Name: "a"}, Reason: "no leader",
		ClaimEnd: arbiter.Position{Index: 50, Term: 3}, Fork: arbiter.Position{Index: 51, Term: 4},
		Confirmed: arbiter.Position{Index: 90, Term: 4}, ConfirmedAt: at, CreatedAt: at, ClaimedAt: at, WrittenAt: at,
	}
	r.History[0] = arbiter.HistoryEntry{First: 4, Last: 4, Survivor: idA, Fork: r.Fork, At: at}
	return r
}

func members(list ...etcdapi.Member) []etcdapi.Member { return list }

func answerOf(id uint64, name string, list ...etcdapi.Member) etcdapi.Answer {
	return etcdapi.Answer{URL: "http://" + name, Member: id, Name: name, Cluster: cluster, Term: 4, Commit: 40, Members: list}
}

// Whom a name or an ID means: what a member says of itself first, then what is said of it; never a guess.
func TestConsiderFinds(t *testing.T) {
	a, b, old := etcdapi.Member{ID: idA, Name: "a"}, etcdapi.Member{ID: idB, Name: "b"}, etcdapi.Member{ID: idOld, Name: "b"}
	whole := lone()
	whole.WholeGeneration, whole.WholeMembers = 4, [2]uint64{idA, idB}
	hexName := etcdapi.Member{ID: 0xc, Name: "a"} // "a" is A's ID in hexadecimal too
	for _, c := range []struct {
		name    string
		rec     arbiter.Record
		answers []etcdapi.Answer
		local   Local
		want    string
		id      uint64
		called  string
		unseen  bool
		says    string // of ErrMember
	}{
		{"itself, by name", lone(), []etcdapi.Answer{answerOf(idB, "b", a, b)}, Local{}, "b", idB, "b", false, ""},
		{"itself, by ID", lone(), []etcdapi.Answer{answerOf(idB, "b", a, b)}, Local{}, "b0b0b0b0b0b0b0b0", idB, "b", false, ""},
		{"with 0x", lone(), []etcdapi.Answer{answerOf(idB, "b", a, b)}, Local{}, "0xb0b0b0b0b0b0b0b0", idB, "b", false, ""},
		{"a short ID that is known", lone(), nil, Local{}, "0xa", idA, "a", false, ""},
		{"by the other's list", lone(), []etcdapi.Answer{answerOf(idA, "a", a, b)}, Local{}, "b", idB, "b", false, ""},
		{"by its directory", lone(), nil, Local{Dir: "d", Member: idB, Cluster: cluster, Name: "b"}, "b", idB, "b", false, ""},
		{"the record's survivor", lone(), nil, Local{}, "a", idA, "a", false, ""},
		{"a voter of the whole note", whole, nil, Local{}, "b0b0b0b0b0b0b0b0", idB, "", false, ""},
		{"an old list does not matter beside itself", lone(), []etcdapi.Answer{answerOf(idA, "a", a, old), answerOf(idB, "b", a, b)}, Local{}, "b", idB, "b", false, ""},
		{"two lists, two IDs", lone(), []etcdapi.Answer{answerOf(idA, "a", a, old), {URL: "x", Cluster: cluster, Member: 0xd, Name: "d", Members: members(b)}}, Local{}, "b", 0, "", false, `"b" matches the members b0b0b0b0b0b0b0b0, b1b1b1b1b1b1b1b1`},
		{"two with the same name", lone(), []etcdapi.Answer{answerOf(idOld, "b"), answerOf(idB, "b")}, Local{}, "b", 0, "", false, "matches the members"},
		{"a name goes before an ID", lone(), []etcdapi.Answer{answerOf(0xc, "a", hexName)}, Local{}, "a", 0xc, "a", false, ""},
		{"a name that begins another", lone(), []etcdapi.Answer{answerOf(idB, "b10", etcdapi.Member{ID: idB, Name: "b10"})}, Local{}, "b1", 0, "", false, "needs all 16 digits"},
		{"an ID that nobody knows", lone(), nil, Local{}, "b0b0b0b0b0b0b0b0", idB, "", true, ""},
		{"an ID that nobody knows, with 0x", lone(), nil, Local{}, "0xb0b0b0b0b0b0b0b0", idB, "", true, ""},
		{"a name that could be an ID", lone(), nil, Local{}, "bee", 0, "", false, "needs all 16 digits"},
		{"a name that nobody knows", lone(), nil, Local{}, "west", 0, "", false, `is named "west"`},
		{"nothing", lone(), []etcdapi.Answer{{URL: "x", Err: errors.New("away")}}, Local{}, "", 0, "", false, `is named ""`},
		{"zero", lone(), nil, Local{}, "0000000000000000", 0, "", false, "is named"},
		{"a member of another cluster", lone(), []etcdapi.Answer{{URL: "http://b", Member: idB, Name: "b", Cluster: 8}}, Local{}, "b", 0, "", false, "http://b belongs to cluster 0000000000000008"},
		{"a directory of another cluster", lone(), nil, Local{Dir: "d", Member: idB, Cluster: 8, Name: "b"}, "b", 0, "", false, "d belongs to cluster 0000000000000008"},
	} {
		got, err := Plan(c.rec, arbiter.At("v"), c.answers, c.local, c.want)
		if c.says != "" {
			if !errors.Is(err, ErrMember) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: %v", c.name, err)
			}
			continue
		}
		if err != nil || got.Member.ID != c.id || got.Member.Name != c.called || got.Unlisted != c.unseen || got.Version != arbiter.At("v") {
			t.Errorf("%s: %+v, unseen %t, %v", c.name, got.Member, got.Unlisted, err)
		}
	}
}

// How far the named member's log is known to go, and what is given up at least.
func TestConsiderEnds(t *testing.T) {
	name := arbiter.FormatID(idB)
	far := answerOf(idB, "b")
	far.Commit = 95
	marked := lone()
	marked.Confirmed, marked.ConfirmedAt = arbiter.Position{}, 0
	marked.MarkGeneration, marked.MarkIndex, marked.WholeGeneration = 4, 70, 4
	none := lone()
	none.Confirmed, none.ConfirmedAt = arbiter.Position{}, 0
	none.MarkGeneration, none.MarkIndex = 3, 70 // of another generation
	local := func(i uint64) Local {
		return Local{Dir: "d", Member: idB, Cluster: cluster, Name: "b", Last: arbiter.Position{Index: i, Term: 3}}
	}
	learner := local(60)
	learner.Last.Term = 4
	former := local(5000)
	former.Last.Term = 5
	overridden := lone()
	overridden.History[1] = overridden.History[0]
	overridden.History[0] = arbiter.HistoryEntry{First: 3, Last: 3, Survivor: idB}
	for _, c := range []struct {
		name    string
		rec     arbiter.Record
		answers []etcdapi.Answer
		local   Local
		end     uint64
		endIs   string
		ref     uint64
		givenUp uint64
		known   bool
	}{
		{"nothing is seen", lone(), nil, Local{}, 0, "", 90, 0, false},
		{"by its commit index", lone(), []etcdapi.Answer{answerOf(idB, "b")}, Local{}, 40, "the commit index that http://b knows", 90, 50, true},
		{"by its log", lone(), []etcdapi.Answer{answerOf(idB, "b")}, local(60), 60, "the end of the log in d", 90, 40, true},
		{"a learner with the survivor's entries", lone(), nil, learner, 60, "the end of the log in d", 90, 30, true},
		{"a former survivor, with a longer log of its own", overridden, nil, former, 5000, "the end of the log in d", 90, 40, true},
		{"the log is no further", lone(), []etcdapi.Answer{answerOf(idB, "b")}, local(40), 40, "the end of the log in d", 90, 50, true},
		{"the log was read before", lone(), []etcdapi.Answer{far}, local(60), 95, "the commit index that http://b knows", 90, 0, true},
		{"another member's log", lone(), nil, Local{Dir: "d", Member: idA, Cluster: cluster, Last: arbiter.Position{Index: 99}}, 0, "", 90, 0, false},
		{"beside the mark", marked, nil, local(60), 60, "the end of the log in d", 70, 10, true},
		{"nothing was confirmed", none, nil, local(60), 60, "the end of the log in d", 0, 0, false},
	} {
		got, err := Plan(c.rec, arbiter.At("v"), c.answers, c.local, name)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		ref, at, what := got.Reference()
		n, known := got.GivenUp()
		if got.End.Index != c.end || got.EndSource != c.endIs || ref != c.ref || n != c.givenUp || known != c.known {
			t.Errorf("%s: end %d, %q; reference %d; given up %d %t", c.name, got.End.Index, got.EndSource, ref, n, known)
		}
		if (at != 0) != (c.rec.Confirmed.Index != 0) || (what != "") != (ref != 0) {
			t.Errorf("%s: reference %d at %d, %q", c.name, ref, at, what)
		}
	}
}

// What speaks for a living survivor.
func TestAlive(t *testing.T) {
	led := answerOf(idB, "b")
	led.Leader = idA
	learner := led
	learner.Learner = true
	away := etcdapi.Answer{URL: "http://a", Err: errors.New("refused")}
	denied := etcdapi.Answer{URL: "http://a", Err: rpctypes.ErrUserEmpty}
	noLogin := func(url string) etcdapi.Answer { return etcdapi.Answer{URL: url, Err: rpctypes.ErrGRPCNoLeader} }
	for _, c := range []struct {
		name    string
		answers []etcdapi.Answer
		written time.Duration // ago
		says    []string
	}{
		{"nothing", []etcdapi.Answer{answerOf(idB, "b"), away}, 5 * time.Minute, nil},
		{"a learner keeps a dead leader", []etcdapi.Answer{learner, away}, 5 * time.Minute, nil},
		{"exactly three minutes", nil, WatchWindow, nil},
		{"the other one answers", []etcdapi.Answer{answerOf(idA, "a")}, 5 * time.Minute, []string{"a (000000000000000a) answers at http://a"}},
		{"one wants a password", []etcdapi.Answer{denied}, 5 * time.Minute, []string{"an etcd answers at http://a"}},
		{"only one allows no login", []etcdapi.Answer{noLogin("http://b"), away}, 5 * time.Minute, nil},
		{"two allow no login", []etcdapi.Answer{noLogin("http://a"), noLogin("http://b")}, 5 * time.Minute, []string{"at http://a"}},
		{"the other one allows no login", []etcdapi.Answer{noLogin("http://a"), answerOf(idB, "b")}, 5 * time.Minute, []string{"at http://a"}},
		{"it has a leader", []etcdapi.Answer{led}, 5 * time.Minute, []string{"b (b0b0b0b0b0b0b0b0) has a leader, 000000000000000a"}},
		{"written just now", nil, WatchWindow - time.Second, []string{"the record was written 2m59s ago"}},
		{"written by a clock ahead", nil, -time.Hour, []string{"by a clock ahead of this one"}},
		{"all at once", []etcdapi.Answer{answerOf(idA, "a"), led}, time.Second, []string{"answers at", "has a leader", "1s ago"}},
	} {
		r := lone()
		r.WrittenAt = theTime.Add(-c.written).UnixMilli()
		cs, err := Plan(r, arbiter.At("v"), c.answers, Local{}, arbiter.FormatID(idB))
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		err = cs.Alive(theTime)
		if errors.Is(err, ErrAlive) != (len(c.says) > 0) {
			t.Errorf("%s: %v", c.name, err)
		}
		for _, s := range c.says {
			if err != nil && !strings.Contains(err.Error(), s) {
				t.Errorf("%s: %v does not say %q", c.name, err, s)
			}
		}
	}
}
