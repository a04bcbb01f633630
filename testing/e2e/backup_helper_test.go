package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/backup"
	"twok/internal/pair/backup/objects"
	"twok/testing/lab"
)

// backedUp is a pair whose agents keep backups in one directory.
type backedUp struct {
	*pair
	store string
}

// startBackedUp returns when the pair is whole, both members have the key, and a snapshot is stored.
// Nobody writes.
func startBackedUp(t *testing.T, minor string, opts ...func(*lab.Config)) *backedUp {
	t.Helper()
	store := t.TempDir()
	withBackups := func(c *lab.Config) { c.AgentFlags = append(c.AgentFlags, "--backup", store) }
	p := &backedUp{forcing(t, minor, append(opts, withBackups)...), store}
	lab.Until(p, "both members have the key of the first snapshot", func() bool {
		snapshots := p.items(backup.Snapshots)
		return len(snapshots) > 0 && !slices.ContainsFunc(lab.Sites[:], func(site string) bool {
			keys, err := backup.StoredKeys(p.Site(site).DataDir)
			p.Must(err)
			_, has := keys.Find(snapshots[0].KeyID)
			return !has
		})
	})
	return p
}

func (p *backedUp) items(folder backup.Folder) []backup.Item {
	p.Helper()
	items, err := backup.Repository{Store: objects.Dir(p.store)}.List(p.WaitContext(), folder)
	p.Must(err)
	return items
}

func (p *backedUp) path(it backup.Item) string { return filepath.Join(p.store, it.Name()) }

// backup runs a command of twok backup at a site, and returns what it has printed.
func (p *backedUp) backup(want int, site, command string, more ...string) string {
	p.Helper()
	args := []string{"backup", command, "--data-dir", p.Site(site).DataDir}
	if command != "now" && command != "key" {
		args = append(args, "--backup", p.store)
	}
	code, stdout, stderr := p.run(append(args, more...)...)
	if code != want {
		p.Fatalf("backup %s %q: status %d, want %d; %s%s", command, more, code, want, stdout, stderr)
	}
	return stdout + stderr
}

// copied waits until the store has all that the site has applied by now.
func (p *backedUp) copied(site string) {
	p.Helper()
	applied, generation := p.Status(site).RaftAppliedIndex, p.record().Generation
	lab.Until(p, fmt.Sprintf("the log is copied up to entry %d", applied), func() bool {
		return slices.ContainsFunc(slices.Concat(p.items(backup.Log), p.items(backup.Snapshots)), func(it backup.Item) bool {
			return it.Generation == generation && it.End.Index >= applied && it.Revision != 0
		})
	})
}

// destroy ends a site, and returns a directory with its data, which the pair does not use.
func (p *backedUp) destroy(site string) string {
	p.Helper()
	p.Must(p.Site(site).Kill())
	wreck := filepath.Join(p.TempDir(), "member")
	p.Must(os.Rename(p.memberDir(site), wreck))
	p.Must(os.RemoveAll(p.Site(site).DataDir))
	return wreck
}

// forceWithCopy is the manual's command on the member's machine.
func (p *backedUp) forceWithCopy(want int, site string, more ...string) string {
	p.Helper()
	stdout, stderr := p.claim(want, fmt.Sprintf("%016x", p.walID(site)), append(more, "--backup", p.store,
		"--data-dir", p.Site(site).DataDir, "--yes", "--override-live-survivor")...)
	if want == 0 {
		p.role(site, "alone")
	}
	return stdout + stderr
}

// problem waits until a site's agent reports a problem of its backups with this text, or with an
// empty text until it reports none.
func (p *backedUp) problem(site, text string) {
	p.Helper()
	p.health(site, fmt.Sprintf("the backup problem %q", text), func(h lab.Health) bool {
		return strings.Contains(h.Backup.Problem, text) && (text != "" || h.Backup.Problem == "")
	})
}

// survives returns the acknowledged writes that a site lacks. Each other one has its revision
// there, and none of those that it lacks is older than one that it has.
func (l *ledger) survives(site string) (lost int) {
	l.Helper()
	get, err := l.Client(site).Get(l.WaitContext(), l.prefix, clientv3.WithPrefix())
	l.Must(err)
	held := map[string]int64{}
	newest := int64(0)
	for _, kv := range get.Kvs {
		held[string(kv.Key)] = kv.ModRevision
		newest = max(newest, kv.ModRevision)
	}
	for key, revision := range l.w.Writes() {
		switch {
		case revision == 0 || held[key] == revision:
		case held[key] != 0 || revision <= newest:
			l.Errorf("%s was acknowledged at revision %d, and is at %d; the newest is at %d", key, revision, held[key], newest)
		default:
			lost++
		}
	}
	return lost
}
