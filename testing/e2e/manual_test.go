package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
)

// reader types the commands of the manual at a pair, with that pair's names and paths.
type reader struct {
	*pair
	blocks []string
	typed  map[string]bool
	path   []string
}

func newReader(p *pair, pages ...string) *reader {
	r := &reader{pair: p, typed: map[string]bool{}}
	for _, page := range pages {
		text, err := os.ReadFile(filepath.Join("../../docs", page))
		p.Must(err)
		for _, m := range regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```$").FindAllSubmatch(text, -1) {
			// testing/kubernetes/kubeadm and testing/e2e/machines run the blocks that need a machine.
			if !regexp.MustCompile(`kubectl|journalctl|twok (service|kubeadm)|restore --join`).Match(m[1]) {
				r.blocks = append(r.blocks, string(m[1]))
			}
		}
	}
	etcdctl, err := lab.Etcdctl(p.Context(), "3.7", os.Stderr)
	p.Must(err)
	etcdutl, err := lab.Etcdutl(p.Context(), "3.7", os.Stderr)
	p.Must(err)
	r.path = []string{filepath.Dir(etcdctl), filepath.Dir(etcdutl), os.Getenv("PATH")}
	return r
}

// block is the one block of commands that has this text.
func (r *reader) block(text string) string {
	r.Helper()
	found := slices.DeleteFunc(slices.Clone(r.blocks), func(b string) bool { return !strings.Contains(b, text) })
	if len(found) != 1 {
		r.Fatalf("the pages have %d blocks with %q", len(found), text)
	}
	r.typed[found[0]] = true
	return found[0]
}

// at runs commands at a site, where an agent is installed. It answers a question with the
// member's name. more are further pairs of what is printed and what is typed.
func (r *reader) at(site, commands string, more ...string) string {
	r.Helper()
	s, env := r.Site(site), r.installed(site)
	commands = strings.NewReplacer(append(more, "/var/lib/etcd", s.DataDir,
		"https://a:2379", s.ClientURL, "https://arbiter.example:7379/my-pair", r.Arbiter)...).Replace(commands)
	// A forced claim watches the record for three minutes.
	ctx, cancel := context.WithTimeout(r.Context(), 3*time.Minute+lab.WaitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c",
		fmt.Sprintf("twok() { %q \"$@\"; }\n%s", lab.Twok(r), commands))
	cmd.Dir, cmd.Stdin = r.Config.Dir, strings.NewReader(site+"\n")
	cmd.Env = []string{"PATH=" + strings.Join(r.path, ":"), "HOME=" + cmd.Dir,
		"ETCDCTL_ENDPOINTS=" + s.ClientURL, "TWOK_SETTINGS_FILE=" + env}
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.Fatalf("at %s:\n%s\n%v: %s", site, commands, err, out)
	}
	return string(out)
}

func (r *reader) put(site, key string) (revision int64) {
	r.Helper()
	resp, err := r.Client(site).Put(r.WaitContext(), key, "yes")
	r.Must(err)
	return resp.Header.Revision
}

// has checks whether both members have a key.
func (r *reader) has(key string, want bool) {
	r.Helper()
	for _, site := range lab.Sites {
		var got *clientv3.GetResponse
		lab.Eventually(r, site+" answers", func(ctx context.Context) (err error) {
			got, err = r.Client(site).Get(ctx, key)
			return err
		})
		if (got.Count == 1) != want {
			r.Errorf("%s has the key %q: %t, want %t", site, key, !want, want)
		}
	}
}

func (r *reader) armed() {
	r.Helper()
	for _, site := range lab.Sites {
		r.health(site, "armed", func(h lab.Health) bool { return h.Armed && h.Whole })
	}
}

// Each block of commands of the tasks that need no systemd does what its page says.
func TestOperationsAsPrinted(t *testing.T) {
	long(t)
	p := prepare(t, "3.7", external, func(c *lab.Config) { c.AgentFlags = append(c.AgentFlags, "--record-interval", "1s") })
	r := newReader(p, "operations.md", "backup.md", "tasks/reboot.md",
		"tasks/move-store.md", "tasks/force-claim.md", "tasks/lost-writes.md", "tasks/restore.md")
	p.Must(p.Start(p.WaitContext()))
	r.armed()
	r.maintenance()
	r.put("a", "saved")
	r.at("a", r.block("snapshot save"))
	r.doubleFailure()
	r.restore()
	r.recordLost()
	for _, b := range r.blocks {
		// restore_test.go and backup_test.go run those.
		if !r.typed[b] && !strings.Contains(b, "twok restore") && !strings.Contains(b, "twok backup") {
			t.Errorf("no test runs\n%s", b)
		}
	}
}

func (r *reader) maintenance() {
	r.at("a", r.block("agent --check"), "sudo ", "")

	drain, undrain, _ := strings.Cut(r.block("twok drain"), "\n")
	r.at("a", drain, "etcd-b", "b")
	r.reason("b", "drained")
	r.put("a", "during the drain")
	r.at("a", undrain)
	r.armed()
	r.has("during the drain", true)

	pause, resume, _ := strings.Cut(r.block("twok pause"), "\n")
	r.at("b", pause)
	r.reason("a", "paused")
	r.at("b", resume)
	r.armed()

	r.raw([]byte(" "))
	r.reason("a", "record-garbage")
	r.reason("b", "record-garbage")
	r.at("a", r.block("--rebind"))
	r.armed()
}

func (r *reader) doubleFailure() {
	survivor, loser := r.aloneByCut()
	r.put(survivor, "alone")
	r.Must(r.Site(survivor).Kill())
	r.at(loser, r.block("--accept-data-loss --member"), "NAME", loser)
	r.put(loser, "after the claim")

	r.HealLink()
	r.Must(r.Site(survivor).Start())
	r.WaitForWhole()
	r.has("after the claim", true)
	r.has("alone", false)

	list := strings.TrimSpace(r.block("lost-writes"))
	aside := []string{regexp.MustCompile(`/var/\S+`).FindString(list), r.setAside(survivor, "overridden")}
	if out := r.at(loser, list, aside...); !regexp.MustCompile(`(?m)^.*(alone.*lost|lost.*alone)`).MatchString(out) {
		r.Errorf("the lost write is not listed:\n%s", out)
	}
	r.at(loser, list+" --script > replay.sh; sh replay.sh", aside...)
	r.has("alone", true)
}

// restoreAt restores the snapshot at a site. more is as for at.
func (r *reader) restoreAt(site string, more ...string) {
	r.Helper()
	args := r.Site(site).EtcdArgs()
	flag := func(name string) string { return args[slices.Index(args, name)+1] }
	bump := lastWord(r.at(site, r.block("arbiter bump-revision")))
	r.at(site, r.block("snapshot restore"), append(more, "BUMP", bump, "--name a", "--name "+site,
		"a=https://a:2380,b=https://b:2380", flag("--initial-cluster"),
		"https://a:2380", flag("--initial-advertise-peer-urls"))...)
}

func (r *reader) restore() {
	newest := r.put("a", "not saved")
	for _, site := range lab.Sites {
		r.Must(r.Site(site).Stop())
	}
	for _, site := range lab.Sites {
		s := r.Site(site)
		r.Must(os.Rename(s.DataDir, s.DataDir+".old"))
		r.restoreAt(site)
		r.Must(s.Start())
	}
	r.reason("a", "record-foreign")
	r.put("a", "before the old record is ended")
	r.at("a", "echo pair | "+strings.TrimSpace(r.block("arbiter forget")))
	r.armed()
	r.has("saved", true)
	r.has("not saved", false)
	resp, open := <-r.Client("a").Watch(r.WaitContext(), "saved", clientv3.WithRev(newest))
	if !open || !errors.Is(resp.Err(), rpctypes.ErrCompacted) {
		r.Errorf("a watch from before the restore gets %+v, and is not told to drop its cache", resp)
	}

	// The revisions have a gap now, which must not disturb a failover or the comparison in a rejoin.
	r.Must(r.Site("b").Kill())
	r.role("a", "alone")
	r.put("a", "after the restore")
	r.Must(r.Site("b").Start())
	r.armed()
	r.has("after the restore", true)
}

func (r *reader) recordLost() {
	// The agent at a must not take over before the record is gone.
	r.Must(r.KillArbiter())
	r.Must(r.Site("b").Kill())
	r.Must(os.Remove(r.recordFile()))
	r.Must(r.StartArbiter(r.WaitContext()))
	r.role("a", "leaderless")
	r.reason("a", "record-absent")
	r.at("a", r.block("--record-lost"), "NAME", "a")
	r.put("a", "after the record was lost")
	r.Must(r.Site("b").Start())
	r.armed()
	r.has("after the restore", true)
	r.has("after the record was lost", true)
}

func lastWord(text string) string {
	words := strings.Fields(text)
	return words[len(words)-1]
}
