package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/testing/lab"
	"twok/walsurgery"
)

// forcing is a whole pair that will see forced claims, and nobody writes.
func forcing(t *testing.T, minor string, opts ...func(*lab.Config)) *pair {
	t.Helper()
	p := start(t, minor, opts...)
	p.Writer.Stop()
	// What nobody waits for any more may still be on its way: it is in both logs before these are
	// answered.
	for _, site := range lab.Sites {
		_, err := p.Client(site).Put(p.WaitContext(), "/forcing", site)
		p.Must(err)
	}
	return p
}

// claim is an operator's forced claim for a member, by name or ID.
func (p *pair) claim(want int, member string, more ...string) (stdout, stderr string) {
	p.Helper()
	code, stdout, stderr := p.run(p.claimArgs(member, more...)...)
	if code != want {
		p.Fatalf("claim %s %q: status %d, want %d; %s%s", member, more, code, want, stdout, stderr)
	}
	return stdout, stderr
}

func (p *pair) claimArgs(member string, more ...string) []string {
	args := []string{"arbiter", "claim", "--accept-data-loss", "--arbiter", p.Arbiter, "--member", member}
	return append(args, more...)
}

// force is a claim that is carried out.
func (p *pair) force(site string, more ...string) {
	p.Helper()
	p.claim(0, fmt.Sprintf("%016x", p.walID(site)), append(more, "--yes", "--override-live-survivor")...)
	p.role(site, "alone")
}

// walID is the member ID in the site's WAL.
func (p *pair) walID(site string) uint64 {
	p.Helper()
	md, err := walsurgery.ReadMetadata(p.memberDir(site, "wal"))
	p.Must(err)
	return md.MemberID
}

func (p *pair) memberDir(site string, more ...string) string {
	return filepath.Join(append([]string{p.Site(site).DataDir, "member"}, more...)...)
}

// aloneByCut cuts the link until one member leads alone, and says which.
func (p *pair) aloneByCut() (survivor, loser string) {
	p.Helper()
	p.CutLink()
	p.confirmed()
	survivor = p.record().Survivor.Name
	p.role(survivor, "alone")
	p.reason(lab.Other(survivor), "stopped-on-loss")
	return survivor, lab.Other(survivor)
}

// ended waits until no etcd runs there.
func (p *pair) ended(site string) {
	p.Helper()
	lab.Until(p, "the etcd of "+site+" ends", func() bool { return p.etcdPID(site) == 0 })
}

// setAside is the one directory that was set aside at the site: its name says why, and for which
// generation of the record.
func (p *pair) setAside(site, reason string) string {
	p.Helper()
	dirs, err := filepath.Glob(filepath.Join(p.Site(site).DataDir, "member.set-aside-*"))
	p.Must(err)
	name := fmt.Sprintf("member.set-aside-%s-g%d-", reason, p.record().Generation)
	if len(dirs) != 1 || !strings.HasPrefix(filepath.Base(dirs[0]), name) {
		p.Fatalf("set aside at %s: %q, want one, named %s…", site, dirs, name)
	}
	return dirs[0]
}

// aloneAndRestored is aloneByCut, and then both sites killed and the survivor's disk put back to
// where it was before the writes of lost and before a confirmation above it (P10). Those of old are
// from before the copy.
func (p *pair) aloneAndRestored() (survivor, loser string, old, lost *ledger) {
	p.Helper()
	survivor, loser = p.aloneByCut()
	old = p.ledger(survivor)
	old.more(10)
	p.Must(p.Site(loser).Kill())
	p.Must(p.Site(survivor).Kill())
	old.end()
	restore := p.saved(survivor)
	p.Must(p.Site(survivor).Start())
	p.role(survivor, "alone")
	lost = p.ledger(survivor)
	lost.more(50)
	lost.end()
	end := p.Status(survivor).RaftIndex
	p.Site(survivor).KillAgent() // a new agent confirms at once
	p.Must(p.Site(survivor).StartAgent())
	p.confirmedAt(end)
	p.Must(p.Site(survivor).Kill())
	restore()
	return survivor, loser, old, lost
}

// ledger has clients of one member alone, whose writes may be given up.
type ledger struct {
	*pair
	w      *lab.Writer
	prefix string
}

func (p *pair) ledger(site string) *ledger {
	p.Helper()
	p.ledgers++
	l := &ledger{pair: p, prefix: fmt.Sprintf("/ledger%d/%s/", p.ledgers, site)}
	var err error
	l.w, err = lab.StartWriter(lab.WriterConfig{
		Endpoints: []string{p.Site(site).ClientURL}, Clients: 4, Deadline: 400 * time.Millisecond, Pause: 10 * time.Millisecond, Prefix: l.prefix,
	})
	p.Must(err)
	p.Cleanup(l.end)
	return l
}

func (l *ledger) end() { l.w.Stop() }

// more waits for so many writes from now on.
func (l *ledger) more(n int64) {
	l.Helper()
	goal := l.w.Acked() + n
	lab.Until(l, fmt.Sprintf("%d more writes below %s are acknowledged", n, l.prefix), func() bool { return l.w.Acked() >= goal })
}

// held are the keys of the ledger that both members of the whole pair have, with their revisions.
func (l *ledger) held() map[string]int64 {
	l.Helper()
	var both []map[string]int64
	var revision int64 // one for both, because a write that its client has given up may still commit
	for _, site := range lab.Sites {
		l.Must(l.Site(site).WaitServing(l.WaitContext()))
		get, err := l.Client(site).Get(l.WaitContext(), l.prefix, clientv3.WithPrefix(),
			clientv3.WithRev(revision))
		l.Must(err)
		revision = get.Header.Revision
		m := map[string]int64{}
		for _, kv := range get.Kvs {
			m[string(kv.Key)] = kv.ModRevision
		}
		both = append(both, m)
	}
	if !maps.Equal(both[0], both[1]) {
		l.Fatalf("the members differ below %s: %d and %d keys", l.prefix, len(both[0]), len(both[1]))
	}
	return both[0]
}

// complete: every write that was acknowledged is there.
func (l *ledger) complete() {
	l.Helper()
	if r, err := lab.Audit(l.WaitContext(), l.w, l.AuditMembers()); err != nil || !r.OK() || r.Acked == 0 {
		l.Errorf("the writes below %s: %s, %v", l.prefix, r, err)
	}
}

// lostWrites is what the command prints, as far as it is compared here.
type lostWrites struct {
	Keys []struct {
		Key  []byte
		Lost struct {
			Is *struct {
				Mod   int64 `json:"mod_revision"`
				Value []byte
			}
		}
		Status         string
		Internal       bool
		MayPredateFork bool `json:"may_predate_fork"`
	}
	Changes []struct {
		Op       string
		Key      []byte
		Revision int64
	}
}

// lostExactly: of the overridden member's ledger, what the pair does not have is what the command
// lists from its directory, and nothing else, but for writes of unknown outcome that were under way
// at an end. It returns how many acknowledged ones there are. passed are the ledgers of the other
// member from before the cut: what it had passed on to this one, and never got an answer for, may
// be listed too. So may other keys, if they are marked as perhaps shared.
func (l *ledger) lostExactly(dir string, passed ...*ledger) int {
	l.Helper()
	held := l.held()
	code, out, errs := l.run("lost-writes", "--data-dir", dir, "--arbiter", l.Arbiter, "--json", "--show-values",
		"--endpoints", l.Site("a").ClientURL, "--endpoints", l.Site("b").ClientURL)
	if code != 0 || strings.Contains(out, "contradict") {
		l.Fatalf("lost-writes: status %d, %s%s", code, out, errs)
	}
	var got lostWrites
	l.Must(json.Unmarshal([]byte(out), &got))
	begun, acked := l.w.Writes(), l.w.Acked()
	want := maps.Clone(begun)
	maps.DeleteFunc(want, func(_ string, revision int64) bool { return revision == 0 })
	for key, rev := range held {
		if acked, ok := want[key]; ok && acked != rev {
			l.Errorf("%s was acknowledged at revision %d and is at %d", key, acked, rev)
		}
		delete(want, key)
	}
	unconfirmed := map[string]bool{}
	for _, o := range passed {
		for key, revision := range o.w.Writes() {
			unconfirmed[key] = revision == 0
		}
	}
	lost, unknown := len(want), 0
	for _, k := range got.Keys {
		key := string(k.Key)
		_, wrote := begun[key]
		switch rev, ok := want[key]; {
		case k.Internal || strings.HasPrefix(key, "/twok/"):
		case k.MayPredateFork && !ok:
		case k.MayPredateFork:
			l.Errorf("listed: %s, which is lost, as perhaps shared", key)
		case unconfirmed[key]:
			unknown++
		case !wrote:
			l.Errorf("listed: %s, which nobody wrote there", key)
		case held[key] != 0:
			l.Errorf("listed: %s, which is not lost", key)
		case k.Status != "lost" || k.Lost.Is == nil || string(k.Lost.Is.Value) != l.w.Value(key):
			l.Errorf("listed: %s as %+v", key, k)
		case !ok:
			unknown++
		case k.Lost.Is.Mod != rev:
			l.Errorf("listed: %s at revision %d, acknowledged at %d", key, k.Lost.Is.Mod, rev)
		}
		delete(want, key)
	}
	for key, rev := range want {
		l.Errorf("not listed: %s, acknowledged at revision %d", key, rev)
	}
	l.Logf("%s: %d acknowledged, %d of them lost, all listed; %d more listed that were not acknowledged", l.prefix, acked, lost, unknown)
	return lost
}

// entry is what two histories share or not.
type entry struct {
	term uint64
	data string
}

// logOf reads a WAL directory.
func (p *pair) logOf(dir string) (map[uint64]entry, uint64) {
	p.Helper()
	l, err := walsurgery.Inspect(zap.NewNop(), dir)
	p.Must(err)
	defer l.Close()
	m := map[uint64]entry{}
	for e := range l.Entries() {
		p.Must(e.Err)
		m[e.Index] = entry{e.Term, fmt.Sprintf("%d %x %+v", e.Kind, e.Data, e.Change)}
	}
	return m, l.Summary().Last.Index
}

// checkDiverged: the two logs share a beginning, part, and have no term in common from there on. It returns
// the terms of both.
func (p *pair) checkDiverged(one, two string) (a, b map[uint64]bool) {
	p.Helper()
	x, xLast := p.logOf(one)
	y, yLast := p.logOf(two)
	a, b = map[uint64]bool{}, map[uint64]bool{}
	shared := 0
	for i := uint64(1); i <= max(xLast, yLast); i++ {
		ex, okx := x[i]
		ey, oky := y[i]
		if len(a)+len(b) == 0 && okx && oky && ex == ey {
			shared++
			continue
		}
		if okx {
			a[ex.term] = true
		}
		if oky {
			b[ey.term] = true
		}
	}
	if shared == 0 || len(a) == 0 || len(b) == 0 {
		p.Fatalf("%s and %s share %d entries and part with the terms %v and %v", one, two, shared, a, b)
	}
	for term := range a {
		if b[term] {
			p.Errorf("both histories have term %d from where they part: %v, %v", term, a, b)
		}
	}
	return a, b
}

// forcedEntries are the history's forced claims.
func forcedEntries(r arbiter.Record) (out []arbiter.HistoryEntry) {
	for _, h := range r.History[:r.HistoryCount()] {
		if h.Forced {
			out = append(out, h)
		}
	}
	return out
}
