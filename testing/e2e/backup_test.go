package e2e

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/pair/backup"
	"twok/testing/lab"
)

func withAgentFlags(flags ...string) func(*lab.Config) {
	return func(c *lab.Config) { c.AgentFlags = append(c.AgentFlags, flags...) }
}

// status is what twok status prints at a site.
func (p *backedUp) status(site string) (code int, text string) {
	code, out, _ := p.run("status", "--arbiter", p.Arbiter, "--endpoints", p.Site(site).ClientURL)
	return code, strings.Join(strings.Fields(out), " ")
}

func TestBackupSchedule(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor, withAgentFlags("--backup-interval", "2s", "--backup-keep", "3"))
		p.Write()
		first := p.items(backup.Snapshots)[0]
		p.step("the oldest ones are expired", func() {
			lab.Until(p, "three later snapshots are left", func() bool {
				now := p.items(backup.Snapshots)
				return len(now) == 3 && !slices.Contains(now, first)
			})
			if code, text := p.status("a"); code != 0 || !strings.Contains(text, "The last backup was taken") {
				p.Errorf("status %d: %s", code, text)
			}
		})
		p.step("no snapshot has the key", func() {
			keys, err := backup.StoredKeys(p.Site("a").DataDir)
			p.Must(err)
			secret := strings.Fields(keys.Text())[5]
			db, err := os.ReadFile(p.memberDir("a", "snap", "db"))
			p.Must(err)
			if !strings.HasPrefix(secret, "AGE-SECRET") || bytes.Contains(db, []byte(secret)) {
				p.Errorf("the database has the key")
			}
			if shown := p.backup(0, "b", "key"); !strings.Contains(shown, secret) {
				p.Errorf("the other member shows another key")
			}
		})
		p.step("mistakes are refused", func() {
			if out := p.backup(1, "a", "delete", "--yes", "--arbiter", p.Arbiter, first.Pair); !strings.Contains(out, "all backups of the pair") {
				p.Errorf("the pair's own backups: %s", out)
			}
			secret := strings.Fields(p.backup(0, "a", "key"))[5]
			if out := p.backup(2, "a", "list", "--backup-key-file", secret); strings.Contains(out, secret) {
				p.Errorf("the key is repeated")
			}
		})
		p.step("the manual's commands work", func() {
			r := newReader(p.pair, "backup.md")
			r.at("a", "export TWOK_BACKUP="+p.store+"\n"+r.block("backup key")+r.block("backup now"))
			_, err := backup.ReadKeys(filepath.Join(p.Config.Dir, "backup.key"))
			p.Must(err)
		})
		p.step("a new key is printed although etcd is down", func() {
			_, out, _ := p.run("backup", "key", "--new", "--data-dir", p.TempDir(), "--endpoints", "http://127.0.0.1:1")
			_, err := backup.ParseKeys(out)
			p.Must(err)
		})
		p.step("a new key reaches both members", func() {
			if out := p.backup(0, "b", "key", "--new", "--endpoints", p.Site("b").ClientURL); strings.Count(out, "AGE-SECRET") != 2 {
				p.Errorf("--new does not print both keys")
			}
			lab.Until(p, "the snapshots have the new key", func() bool {
				return p.items(backup.Snapshots)[0].KeyID != first.KeyID
			})
			for _, site := range lab.Sites {
				lab.Until(p, site+" can read them", func() bool { return !strings.Contains(p.backup(0, site, "list"), "no-key") })
			}
		})
		p.step("an absent store disarms nobody", func() {
			p.Must(os.Rename(p.store, p.store+".away"))
			p.problem("a", p.store)
			p.problem("b", p.store)
			lab.Until(p, "twok status warns", func() bool {
				code, text := p.status("a")
				return code == 0 && strings.Contains(text, "docs/backup.md")
			})
			p.backup(1, "a", "now")
			p.failover(lab.CutLink)
			p.Must(os.Rename(p.store+".away", p.store))
			p.problem("a", "")
			p.problem("b", "")
		})
	})
}

// An upload that would take minutes holds up neither a takeover nor a rejoin. A kill leaves the
// older snapshot whole.
func TestBackupToASlowStore(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor, withAgentFlags("--backup-keep", "1"))
		good := p.items(backup.Snapshots)
		random := make([]byte, 1<<20)
		for i := range 20 {
			_, err := rand.NewChaCha8([32]byte{byte(i)}).Read(random)
			p.Must(err)
			_, err = p.Client("a").Put(p.WaitContext(), "/large", string(random))
			p.Must(err)
		}
		p.Write()
		upload := func(site string) (ended chan string) {
			ended = make(chan string, 1)
			before := p.unlisted()
			go func() {
				_, _, stderr := p.run("backup", "now", "--data-dir", p.Site(site).DataDir, "--rate", "100kB")
				ended <- stderr
			}()
			lab.Until(p, "the upload has begun", func() bool {
				return slices.ContainsFunc(p.unlisted(), func(name string) bool { return !slices.Contains(before, name) })
			})
			return ended
		}
		ended := upload(p.LeaderSite())
		p.failover(lab.CutLink)
		if stderr := <-ended; !strings.Contains(stderr, "given up") {
			t.Errorf("the upload during the takeover: %s", stderr)
		}

		ended = upload("a")
		p.Must(syscall.Kill(p.Site("a").AgentPID(), syscall.SIGKILL))
		<-ended
		if now := p.items(backup.Snapshots); !slices.Equal(now, good) {
			t.Errorf("the snapshots are %+v, and were %+v", now, good)
		}
		if left, err := filepath.Glob(filepath.Join(p.Site("a").DataDir, "*.tmp")); err != nil || len(left) > 0 {
			t.Errorf("left in the data directory: %q, %v", left, err)
		}
	})
}

// unlisted are the store's files that are no objects yet.
func (p *backedUp) unlisted() (names []string) {
	p.Must(filepath.WalkDir(p.store, func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !strings.HasSuffix(path, ".age") {
			names = append(names, path)
		}
		return err
	}))
	return names
}

// Both agents start together. The one that loses keeps no key of its own, which a person could save
// in place of the pair's.
func TestBackupKeyIsMadeOnce(t *testing.T) {
	on(t, "3.7", func(t *testing.T, minor string) {
		p := forcing(t, minor)
		ctx := p.WaitContext()
		for range 20 {
			var both sync.WaitGroup
			dirs := []string{t.TempDir(), t.TempDir()}
			for i, site := range lab.Sites {
				client, sharing := p.Client(site), backup.Sharing{DataDir: dirs[i]}
				both.Go(func() {
					if _, err := sharing.Round(ctx, client, uint64(i)); err != nil && !errors.Is(err, backup.ErrNoKey) {
						t.Error(err)
					}
				})
			}
			both.Wait()
			named, err := p.Client("a").Get(ctx, backup.KeyIDKey)
			p.Must(err)
			a, err := backup.StoredKeys(dirs[0])
			p.Must(err)
			b, err := backup.StoredKeys(dirs[1])
			p.Must(err)
			if keys := a.With(b...); len(keys) != 1 || keys[0].ID() != string(named.Kvs[0].Value) || named.Kvs[0].Lease != 0 {
				t.Fatalf("the members have stored %d keys, and etcd has %v", len(keys), named.Kvs[0])
			}
			for _, site := range lab.Sites { // a round reads its own member's copy
				_, err = p.Client(site).Delete(ctx, backup.Prefix, clientv3.WithPrefix())
				p.Must(err)
			}
		}
	})
}
