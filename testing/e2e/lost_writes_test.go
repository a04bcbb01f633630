package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/testing/lab"
)

// incidents is a pair that goes through forced claims, with what its clients know of them.
type incidents struct {
	*pair
	batches   int
	shared    []string // acknowledged, and never given up
	overrides []override
}

// override is a directory that a forced claim has set aside, and the keys that only it has.
type override struct {
	dir  string
	fork arbiter.Position
	lost []string
}

func (p *incidents) putBatch(site string) (keys []string) {
	p.Helper()
	p.batches++
	p.Must(p.Site(site).WaitServing(p.WaitContext()))
	c := p.Client(site)
	for i := range 10 {
		keys = append(keys, fmt.Sprintf("/batch/%02d/%d", p.batches, i))
		_, err := c.Put(p.WaitContext(), keys[i], site)
		p.Must(err)
	}
	return keys
}

// share writes keys that both members have when it returns.
func (p *incidents) share() {
	p.Helper()
	p.shared = append(p.shared, p.putBatch("a")...)
	_, err := p.Client("b").Get(p.WaitContext(), "/batch")
	p.Must(err)
}

func (p *incidents) takeover(survivor string) {
	p.share()
	p.Must(p.Site(lab.Other(survivor)).Kill())
	p.role(survivor, "alone")
	p.shared = append(p.shared, p.putBatch(survivor)...)
	p.Must(p.Site(lab.Other(survivor)).Start())
	p.WaitForWhole()
}

// forcedAfterTakeover loses the member at site, and then the survivor. With inFlight, the first
// one has led, and has entries that the survivor never got.
func (p *incidents) forcedAfterTakeover(site string, inFlight bool) {
	survivor := lab.Other(site)
	p.share()
	for inFlight && !p.hasLongerLog(site) {
		p.Must(p.Site(survivor).SignalEtcd(syscall.SIGCONT))
		p.MoveLeader(site)
		p.WaitForWhole()
		c := p.Client(site)
		p.Must(p.Site(survivor).SignalEtcd(syscall.SIGSTOP))
		ctx, cancel := context.WithTimeout(p.Context(), 150*time.Millisecond)
		var writers sync.WaitGroup
		for i := range 8 {
			writers.Go(func() {
				if _, err := c.Put(ctx, fmt.Sprint("/in flight/", i), site); err == nil {
					p.Error("a write was acknowledged without the other member")
				}
			})
		}
		writers.Wait()
		cancel()
	}
	p.Must(p.Site(site).Kill())
	if inFlight {
		p.Must(p.Site(survivor).Kill())
		p.Must(p.Site(survivor).Start())
	}
	p.role(survivor, "alone")
	lost := p.putBatch(survivor)
	p.Must(p.Site(survivor).Kill())
	p.overrideBy(site, lost)
}

func (p *incidents) hasLongerLog(site string) bool {
	_, mine := p.logOf(p.memberDir(site, "wal"))
	_, theirs := p.logOf(p.memberDir(lab.Other(site), "wal"))
	return mine >= theirs+4
}

// forcedAfterRollback forces the member at site with a disk from before a takeover and a rejoin.
func (p *incidents) forcedAfterRollback(site string) {
	survivor := lab.Other(site)
	p.share()
	p.Must(p.Site(site).Kill())
	old := filepath.Join(p.TempDir(), "member")
	p.Must(os.CopyFS(old, os.DirFS(p.memberDir(site))))
	p.role(survivor, "alone")
	lost := p.putBatch(survivor)
	p.Must(p.Site(site).Start())
	p.WaitForWhole()
	lost = append(lost, p.putBatch(survivor)...)
	for _, s := range lab.Sites {
		p.Must(p.Site(s).Kill())
	}
	p.Must(os.RemoveAll(p.memberDir(site)))
	p.Must(os.CopyFS(p.memberDir(site), os.DirFS(old)))
	p.overrideBy(site, lost)
}

// overrideBy forces the member at site while both are down, and lets the other one rejoin.
func (p *incidents) overrideBy(site string, lost []string) {
	p.Must(p.Site(site).Start())
	p.force(site, "--data-dir", p.Site(site).DataDir)
	p.Must(p.Site(lab.Other(site)).Start())
	rec := p.WaitForWhole()
	name := fmt.Sprintf("member.set-aside-*-g%d-*", rec.Generation)
	dirs, err := filepath.Glob(filepath.Join(p.Site(lab.Other(site)).DataDir, name))
	if err != nil || len(dirs) != 1 {
		p.Fatalf("set aside: %q, %v", dirs, err)
	}
	p.overrides = append(p.overrides, override{dirs[0], rec.Fork, lost})
}

var replayedKeys = regexp.MustCompile(`(?m)^write 1 'mod\("([^"]*)"\)`)

// audit deletes every third shared key, and lists each directory by each source. No lost key may be
// missing, and no script may write another key. With the endpoints and the record or the other log,
// it writes all that the newest forced claim has given up.
func (p *incidents) audit() {
	c := p.Client("a")
	for three := range slices.Chunk(p.shared, 3) {
		_, err := c.Delete(p.WaitContext(), three[0])
		p.Must(err)
	}
	for _, o := range p.overrides {
		for _, source := range [][]string{{"--arbiter", p.Arbiter}, {"--against", p.Site("a").DataDir},
			{"--against", p.Site("b").DataDir},
			{"--fork", fmt.Sprintf("%d/%d", o.fork.Index, o.fork.Term)}} {
			p.auditBy(o, source...)
			p.auditBy(o, append(source, "--endpoints", p.Site("a").ClientURL)...)
		}
	}
}

func (p *incidents) auditBy(o override, source ...string) {
	args := append([]string{"lost-writes", "--data-dir", o.dir}, source...)
	code, out, errs := p.run(append(args, "--json")...)
	if source[0] == "--against" && code == 32 && strings.Contains(errs, "no request in common") {
		return // that member has rejoined since, and its log begins with a snapshot
	}
	var got lostWrites
	if err := json.Unmarshal([]byte(out), &got); code != 0 || err != nil {
		p.Fatalf("%q: status %d, %v; %s%s", args, code, err, out, errs)
	}
	var listed, written []string
	for _, k := range got.Keys {
		listed = append(listed, string(k.Key))
		if !k.MayPredateFork && slices.Contains(p.shared, string(k.Key)) {
			p.Errorf("%q: %s is shared, and is listed without a mark", args, k.Key)
		}
	}
	for _, key := range o.lost {
		if !slices.Contains(listed, key) {
			p.Errorf("%q: %s is lost, and is not listed", args, key)
		}
	}
	for _, m := range replayedKeys.FindAllStringSubmatch(p.script(args...), -1) {
		written = append(written, m[1])
	}
	isShared := func(key string) bool { return !slices.Contains(o.lost, key) }
	isNewest := o.dir == p.overrides[len(p.overrides)-1].dir
	isExact := isNewest && source[0] != "--fork" && slices.Contains(source, "--endpoints")
	if slices.ContainsFunc(written, isShared) || isExact && !slices.Equal(written, o.lost) {
		p.Errorf("%q: the script writes %q, and %q are lost", args, written, o.lost)
	}
}

func (p *incidents) script(args ...string) string {
	code, script, errs := p.run(append(args, "--script")...)
	if code != 0 {
		p.Fatalf("%q: status %d, %s", args, code, errs)
	}
	return script
}

// The record still has the claim that the first forced claim overrode, and the second one is made
// with a log that ends in entries which the survivor never got.
func TestLostWritesOfSecondForcedClaim(t *testing.T) {
	long(t)
	p := &incidents{pair: forcing(t, "3.6")}
	p.forcedAfterTakeover("b", false)
	p.forcedAfterTakeover("a", true)
	p.audit()
	p.takeover("b") // the record no longer has the end of the forced member's log
	p.audit()

	count := func() int {
		resp, err := p.Client("a").Get(p.WaitContext(), "/batch/", clientv3.WithPrefix())
		p.Must(err)
		return len(resp.Kvs)
	}
	before := count()
	second := p.overrides[1]
	etcdctl, err := lab.Etcdctl(p.Context(), "3.7", os.Stderr)
	p.Must(err)
	sh := exec.CommandContext(p.Context(), "/bin/sh", "-c",
		p.script("lost-writes", "--data-dir", second.dir, "--arbiter", p.Arbiter))
	sh.Env = append(os.Environ(), "ETCDCTL="+etcdctl, "ETCDCTL_ENDPOINTS="+p.Site("a").ClientURL)
	out, err := sh.CombinedOutput()
	if added := count() - before; err != nil || added != len(second.lost) {
		t.Errorf("the script has added %d keys, and %d were lost: %v, %s", added, len(second.lost),
			err, out)
	}
}

// Up to three forced claims between ordinary takeovers, in random order.
func TestLostWritesOfRandomIncidents(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := &incidents{pair: forcing(t, minor)}
		for len(p.overrides) < 3 {
			site := lab.Sites[rand.IntN(2)]
			kind := rand.IntN(4)
			t.Logf("incident %d at %s", kind, site)
			switch kind {
			case 0:
				p.takeover(site)
			case 1:
				p.forcedAfterRollback(site)
			default:
				p.forcedAfterTakeover(site, kind == 3)
			}
			p.audit()
		}
	})
}
