package lostwrites

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/testing/lab"
	"twok/walsurgery"
)

func (p *pair) put(site string, keys ...string) {
	p.Helper()
	for _, key := range keys {
		_, err := p.Client(site).Put(p.WaitContext(), key, site)
		p.Must(err)
	}
}

// expectReplay checks which keys the default script writes.
func (p *pair) expectReplay(what string, l *Listing, want ...string) {
	p.Helper()
	var script strings.Builder
	p.Must(l.Script(&script, Replay{}))
	var got []string
	for _, m := range scriptWrites.FindAllStringSubmatch(script.String(), -1) {
		got = append(got, m[1])
	}
	if !slices.Equal(got, want) {
		p.Errorf("%s: the script writes %q, want %q:\n%s", what, got, want, &script)
	}
}

// Both members lead alone in the same terms, so equal terms do not show equal entries.
func TestTwoWritersInOneTerm(t *testing.T) {
	t.Parallel()
	p := startPair(t, "3.7")
	p.token(1)
	p.put("a", "shared")
	p.put("b", "both")
	cluster := p.Status("a").Header.ClusterId
	p.kill("a")
	p.kill("b")
	var st failover.Stamp
	rec := failover.Claim(failover.Create(recordID, cluster, st), p.data("b"), "", st)
	var terms []uint64
	for _, site := range lab.Sites {
		p.operate(site, 0)
		p.lead(site)
		p.put(site, site+"/1", site+"/2")
		terms = append(terms, p.Status(site).RaftTerm)
		p.kill(site)
	}
	if terms[0] != terms[1] {
		t.Fatalf("terms %d: not what this was to show", terms)
	}
	for name, s := range map[string]Sources{"record": {Record: &rec}, "against": p.against()} {
		l := p.open(s)
		p.expectReplay(name, l, "a/1", "a/2")
		if l.Fork.Low != l.Fork.High {
			t.Errorf("%s: %+v", name, l.Fork)
		}
	}
}

// restoreSnapshot replaces b's data by a snapshot of the pair, under the same IDs.
func (p *pair) restoreSnapshot() {
	p.Helper()
	r, err := p.Client("a").Snapshot(p.WaitContext())
	p.Must(err)
	content, err := io.ReadAll(r)
	snapshot := filepath.Join(p.TempDir(), "snapshot")
	p.Must(errors.Join(err, r.Close(), os.WriteFile(snapshot, content, 0o600)))
	p.kill("b")
	p.Must(os.RemoveAll(p.Site("b").DataDir))
	args := []string{"snapshot", "restore", snapshot}
	flags := []string{"--name", "--data-dir", "--initial-cluster", "--initial-cluster-token",
		"--initial-advertise-peer-urls"}
	for i, arg := range p.Site("b").EtcdArgs() {
		if slices.Contains(flags, arg) {
			args = append(args, arg, p.Site("b").EtcdArgs()[i+1])
		}
	}
	etcdutl, err := lab.Etcdutl(p.Context(), "3.7", os.Stderr)
	p.Must(err)
	if out, err := exec.CommandContext(p.Context(), etcdutl, args...).CombinedOutput(); err != nil {
		p.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// A cluster that was restored from a snapshot has the writes of entries that its log lacks, and
// counts its entries anew. Neither side's shared keys are replayed.
func TestRestoredSnapshot(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	p := startPair(t, "3.7")
	p.token(1)
	p.put("a", "stays", "deleted later")
	cluster := p.Status("a").Header.ClusterId
	p.restoreSnapshot()
	p.kill("a")
	var st failover.Stamp
	takeover := failover.Claim(failover.Create(recordID, cluster, st), p.data("a"), "", st)
	p.operate("a", 0)
	forced := failover.Force(takeover, arbiter.Member{ID: p.ids["b"]}, "test", "", st)
	forced = failover.ForcedClaim(forced, p.data("b"), 0, st)
	p.fork = p.operate("b", forced.Fork.Term)
	p.lead("a")
	p.put("a", "of the original")
	p.kill("a")
	p.lead("b")
	p.put("b", "of the restored")
	_, err := p.Client("b").Delete(p.WaitContext(), "deleted later")
	p.Must(err)

	for name, s := range map[string]Sources{"record": {Record: &forced}, "fork": p.atFork()} {
		l := p.open(s)
		p.expectReplay(name, l)
		p.Must(l.Compare(p.WaitContext(), p.Client("b")))
		p.expectReplay(name+" and endpoints", l, "of the original")
	}
	if _, err := Open(p.Site("a").DataDir, p.TempDir(), p.against()); !errors.Is(err,
		ErrForkUnknown) {
		t.Errorf("against a log that counts anew: %v", err)
	}
	// The restored log has outgrown the token's index, so only the endpoints show what it is.
	afterToken := p.open(p.atFork()).d.tokenAt.Index + 1
	l := p.open(Sources{At: &walsurgery.Position{Index: afterToken, Term: p.fork.Term}})
	p.Must(l.Compare(p.WaitContext(), p.Client("b")))
	p.expectReplay("a fork that the endpoints refute", l, "of the original")

	// Now the restored member is the one that is set aside.
	p.kill("b")
	p.lead("a")
	for name, s := range map[string]Sources{"record": {Record: &takeover},
		"fork": {At: &walsurgery.Position{Index: 1, Term: 2}}} {
		l, err := Open(p.Site("b").DataDir, p.TempDir(), s)
		p.Must(err)
		p.Must(l.Compare(p.WaitContext(), p.Client("a")))
		p.expectReplay(fmt.Sprint("the restored directory by ", name), l, "of the restored",
			"deleted later")
		p.Must(l.Close())
	}
}

// Without the endpoints, a key whose earlier value was compacted is not brought back if the
// survivor has deleted it.
func TestGuardOfCompactedKey(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	p := startPair(t, "3.7")
	p.put("a", "stays", "deleted")
	p.put("b", "both")
	p.split()
	p.lead("a")
	p.put("a", "stays", "deleted", "new")
	p.kill("a")
	p.force("a", 3)
	l := p.open(p.against())
	p.lead("b")
	_, err := p.Client("b").Delete(p.WaitContext(), "deleted")
	p.Must(err)
	out, err := runScript(p, l, false)
	got := keysOf(p, p.Client("b"))
	if exitCode(err) != 3 || got["deleted"] != "" || got["new"] != "a" ||
		!strings.Contains(out, "2 keys written") {
		t.Errorf("%v, %s: the survivor has %q", err, out, got)
	}
}
