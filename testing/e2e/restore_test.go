package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/pair/backup"
	"twok/internal/pair/statefile"
	"twok/testing/lab"
	"twok/walsurgery"
)

// restored is what twok restore --json prints, as far as it is compared here.
type restored struct {
	Snapshot   string
	Segments   int    `json:"log_segments"`
	SetAside   string `json:"set_aside"`
	ClusterID  string `json:"cluster_id"`
	Record     string
	RecordLost bool `json:"record_lost"`
	NewKey     bool `json:"new_backup_key"`
	Serves     bool
}

// restoreArgs is the command on a machine where an agent is installed.
func (p *backedUp) restoreArgs(site string, more ...string) []string {
	return append([]string{"restore", "--settings-file", p.installed(site), "--backup", p.store}, more...)
}

func (p *backedUp) restore(site string, more ...string) (r restored) {
	p.Helper()
	code, stdout, stderr := p.run(p.restoreArgs(site, append(more, "--yes", "--json")...)...)
	if code != 0 {
		p.Fatalf("restore %q: status %d; %s%s", more, code, stdout, stderr)
	}
	p.Must(json.Unmarshal([]byte(stdout), &r))
	return r
}

// restoreAsPrinted runs the manual's block with a text, and confirms. more is as for reader.at.
func (p *backedUp) restoreAsPrinted(site, text string, more ...string) string {
	p.Helper()
	r := &reader{pair: p.pair, path: []string{os.Getenv("PATH")}}
	return r.at(site, "export TWOK_BACKUP="+p.store+"; "+
		lab.Pasting("restore", lab.ManualCommands(p, "tasks/restore.md", text)), more...)
}

// refused runs a restore that has to fail, and to leave the record and the data as they are.
func (p *backedUp) refused(want int, words, site string, more ...string) {
	p.Helper()
	names := func() []string {
		found, err := filepath.Glob(filepath.Join(p.Site(site).DataDir, "*"))
		p.Must(err)
		return found
	}
	files, generation, pid := names(), p.record().Generation, p.etcdPID(site)
	code, stdout, stderr := p.run(p.restoreArgs(site, more...)...)
	if code != want || !strings.Contains(stderr, words) {
		p.Errorf("restore %q: status %d, want %d and %q; %s%s", more, code, want, words, stdout, stderr)
	}
	if !slices.Equal(files, names()) || p.record().Generation != generation || p.etcdPID(site) != pid {
		p.Errorf("restore %q has changed something: %q", more, names())
	}
}

func (p *pair) mark(site, key string) (revision int64) {
	p.Helper()
	lab.Eventually(p, site+" takes "+key, func(ctx context.Context) error {
		put, err := p.Client(site).Put(ctx, key, "yes")
		if err == nil {
			revision = put.Header.Revision
		}
		return err
	})
	return revision
}

// save returns the ID of a new snapshot.
func (p *backedUp) save(site string) string {
	p.Helper()
	var saved struct{ ID string }
	p.Must(json.NewDecoder(strings.NewReader(p.backup(0, site, "now", "--json"))).Decode(&saved))
	return saved.ID
}

func (p *backedUp) keyFile(site string) string {
	p.Helper()
	file := filepath.Join(p.TempDir(), "backup.key")
	p.Must(os.WriteFile(file, []byte(p.backup(0, site, "key")), 0o600))
	return file
}

// snapshotFile is what etcdctl would save.
func (p *pair) snapshotFile(c *clientv3.Client) string {
	p.Helper()
	from, err := c.Snapshot(p.WaitContext())
	p.Must(err)
	content, err := io.ReadAll(from)
	p.Must(errors.Join(err, from.Close()))
	file := filepath.Join(p.TempDir(), "snapshot.db")
	p.Must(os.WriteFile(file, content, 0o600))
	return file
}

// loseBothDisks leaves two empty data directories, and nothing that runs.
func (p *backedUp) loseBothDisks() {
	p.Helper()
	for _, site := range lab.Sites {
		p.Must(p.Site(site).Kill())
	}
	for _, site := range lab.Sites {
		p.Must(os.RemoveAll(p.Site(site).DataDir))
		p.Must(os.Mkdir(p.Site(site).DataDir, 0o700))
	}
}

// restoredWith waits for the pair, and checks its keys and that its revision is beyond a former one.
func (p *pair) restoredWith(keys map[string]bool, former int64) {
	p.Helper()
	p.WaitForWhole()
	r := &reader{pair: p}
	for key, want := range keys {
		r.has(key, want)
	}
	if now := p.mark("a", "after the restore"); now <= former {
		p.Errorf("the revision has gone from %d to %d", former, now)
	}
	for _, site := range lab.Sites {
		resp := <-p.Client(site).Watch(p.WaitContext(), "saved", clientv3.WithRev(former+1))
		if !errors.Is(resp.Err(), rpctypes.ErrCompacted) {
			p.Errorf("a watch that resumes at %s gets %+v, and is not told to drop its cache", site, resp)
		}
	}
}

// survivesLossOf shows that the restored pair is an ordinary one.
func (p *pair) survivesLossOf(site string) {
	p.Helper()
	(&reader{pair: p}).armed()
	p.Must(p.Site(site).Kill())
	p.role(lab.Other(site), "alone")
	p.mark(lab.Other(site), "alone")
	p.Must(p.Site(site).Start())
	p.WaitForWhole()
	(&reader{pair: p}).has("alone", true)
}

// One command at one site rolls a running pair back, and a client that watches is told.
func TestRestoreRollsBack(t *testing.T) {
	t.Parallel()
	on(t, "3.7", func(t *testing.T, minor string) { rollBack(startBackedUp(t, minor)) })
}

func TestRestoreRollsBackInSignalMode(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor, external)
		rollBack(p)
		p.survivesLossOf("a")
	})
}

func rollBack(p *backedUp) {
	p.mark("a", "saved")
	id := p.save("a")
	newest := p.mark("a", "not saved")
	watch := p.Client("a").Watch(p.WaitContext(), "saved", clientv3.WithRev(newest+1))
	p.refused(40, "--override-live-survivor", "a", "--yes", id)
	p.refused(42, "not confirmed", "a", "--override-live-survivor", id)

	record := p.record().ID
	out := p.restoreAsPrinted("a", "--override-live-survivor", "SNAPSHOT", id)
	p.Log(out)
	if !strings.Contains(out, "a accepts writes") {
		p.Errorf("the command has printed:\n%s", out)
	}
	p.restoredWith(map[string]bool{"saved": true, "not saved": false}, newest)
	if resp := <-watch; !errors.Is(resp.Err(), rpctypes.ErrCompacted) {
		p.Errorf("the watch that was open gets %v", resp.Err())
	}
	_, lost, stderr := p.run("lost-writes", "--settings-file", p.installed("b"), "--data-dir",
		p.setAside("b", "token-generation"))
	if !strings.Contains(lost, "not saved") {
		p.Errorf("lost-writes does not list what the restore has given up: %s%s", lost, stderr)
	}
	if old, _ := filepath.Glob(p.Site("a").DataDir + "/member.set-aside-restore-*/snap/db"); len(old) != 1 {
		p.Errorf("the old databases at a are %q", old)
	}
	for _, site := range lab.Sites {
		p.statusSays(site, 0, "The pair accepts writes")
	}
	lab.Until(p, "the backups go on under the same record", func() bool {
		return slices.ContainsFunc(p.items(backup.Snapshots), func(it backup.Item) bool {
			return it.IsOf(record) && it.Revision > newest && it.End.Term>>32 > 0
		})
	})
}

// The other member leads alone behind a partition. It has stopped before the restored one serves.
func TestRestoreOverLoneSurvivor(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor)
		p.mark("a", "saved")
		id := p.save("a")
		survivor, loser := p.aloneByCut()
		newest := p.mark(survivor, "not saved")
		p.restore(loser, "--override-live-survivor", id)
		if pid := p.etcdPID(survivor); pid != 0 {
			t.Errorf("the overridden etcd still runs, as process %d", pid)
		}
		p.HealLink()
		p.restoredWith(map[string]bool{"saved": true, "not saved": false}, newest)
	})
}

// A survivor without its agent does not read the order, so the data are not replaced beside it.
func TestRestoreWaitsForSurvivor(t *testing.T) {
	long(t)
	p := startBackedUp(t, "3.7", external)
	p.mark("a", "saved")
	id := p.save("a")
	p.Must(p.Site("a").Kill())
	p.confirmed()
	newest := p.mark("b", "not saved")
	p.Site("b").KillAgent()
	before := p.walID("a")
	code, _, stderr := p.run(p.restoreArgs("a", "--yes", "--override-live-survivor", "--wait", "1s", id)...)
	if code != 1 || !strings.Contains(stderr, "has a leader") || p.walID("a") != before {
		t.Fatalf("status %d, and member %x has become %x: %s", code, before, p.walID("a"), stderr)
	}
	p.Must(p.Site("b").StartAgent())
	p.role("b", "fenced")
	p.Must(p.Site("a").Start())
	p.restore("a", id)
	p.restoredWith(map[string]bool{"saved": true, "not saved": false}, newest)
}

func TestRestoreAfterBothDisksAreLost(t *testing.T) {
	long(t)
	for name, mode := range map[string]func(*lab.Config){"supervise": func(*lab.Config) {}, "signal": external} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			on(t, "3.6", func(t *testing.T, minor string) {
				p := startBackedUp(t, minor, mode)
				p.mark("a", "saved")
				p.save("a")
				newest, key := p.mark("a", "not saved"), p.keyFile("a")
				p.loseBothDisks()
				for _, site := range lab.Sites {
					p.Site(site).EtcdFlags("--initial-cluster-state=existing") // as the installer sets it
					p.Must(p.Site(site).Start())
					p.health(site, "its agent has read the record", func(h lab.Health) bool { return h.Generation > 0 })
				}
				typed := key
				if name == "signal" { // no unit shows the flags of an etcd that exits at once
					typed += " --name b --peer-url " + p.Site("b").AdvertisedPeerURL
				}
				t.Log(p.restoreAsPrinted("b", "twok restore --backup-key-file", "backup.key", typed))
				p.restoredWith(map[string]bool{"saved": true, "not saved": false}, newest)
				want, err := os.ReadFile(key)
				p.Must(err)
				lab.Until(p, "the other member gets the key", func() bool {
					keys, err := backup.StoredKeys(p.Site("a").DataDir)
					return err == nil && keys.Text() == string(want)
				})
				p.survivesLossOf("b")
			})
		})
	}
}

// Both machines are lost while one is alone, so its last writes are only in the copy of its log.
func TestRestoreWithLog(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor)
		p.Must(p.Site("b").Kill())
		p.confirmed()
		p.mark("a", "saved")
		p.copied("a")
		id := p.save("a")
		writes := p.ledger("a")
		writes.more(200)
		writes.end()
		newest, key := p.mark("a", "in the log"), p.keyFile("a")
		p.copied("a")
		if out := p.backup(0, "a", "verify"); !strings.Contains(out, id+" and ") {
			t.Errorf("verify has not applied the log: %s", out)
		}
		p.loseBothDisks()
		for _, site := range lab.Sites {
			p.Must(p.Site(site).Start())
		}
		p.health("b", "its agent runs", func(lab.Health) bool { return true })
		if got := p.restore("b", "--backup-key-file", key); got.Snapshot != id || got.Segments == 0 {
			t.Errorf("restored %+v, want %s and its log", got, id)
		}
		p.restoredWith(map[string]bool{"saved": true, "in the log": true}, newest)
		if lost := writes.survives("a"); lost != 0 {
			t.Errorf("%d acknowledged writes are lost", lost)
		}

		// The former history can still be had when the new one has a snapshot.
		lab.Until(p, "the new history has a snapshot", func() bool {
			return slices.ContainsFunc(p.items(backup.Snapshots), func(it backup.Item) bool { return it.ID() > id })
		})
		if got := p.restore("b", "--data-dir", p.TempDir(), "--with-log", id); got.Segments == 0 {
			t.Errorf("restored %+v, want the log", got)
		}

		// A snapshot's ID stands for that snapshot alone. The revision goes on all the same.
		newest = p.mark("a", "not saved")
		if got := p.restore("b", "--override-live-survivor", id); got.Segments != 0 {
			t.Errorf("restored %+v, want no log", got)
		}
		p.restoredWith(map[string]bool{"saved": true, "in the log": false}, newest)
	})
}

// The other member keeps its old data, and has to be overridden by a record that it has never read.
func TestRestoreWithLostRecord(t *testing.T) {
	long(t)
	for _, keepsDisk := range []bool{true, false} {
		t.Run(fmt.Sprint("own disk ", keepsDisk), func(t *testing.T) {
			t.Parallel()
			on(t, "3.7", func(t *testing.T, minor string) {
				p := startBackedUp(t, minor)
				p.mark("a", "saved")
				p.save("a")
				newest, key, former := p.mark("a", "not saved"), p.keyFile("a"), p.record().ID
				p.Must(p.KillArbiter())
				for _, site := range lab.Sites {
					p.Must(p.Site(site).Kill())
				}
				p.Must(os.Remove(p.recordFile()))
				p.Must(p.StartArbiter(p.WaitContext()))
				if !keepsDisk {
					p.destroy("a")
					p.Must(os.Mkdir(p.Site("a").DataDir, 0o700))
				}
				p.Must(p.Site("a").Start())
				p.health("a", "it has no leader", func(h lab.Health) bool { return h.Role == "leaderless" })
				got := p.restore("a", "--backup-key-file", key)
				// Without evidence on this machine it might be a clone, which must not share the backups.
				if !got.RecordLost || (got.Record == former) != keepsDisk {
					t.Errorf("restored %+v after record %s", got, former)
				}
				p.Must(p.Site("b").Start())
				p.restoredWith(map[string]bool{"saved": true, "not saved": false}, newest)
				p.survivesLossOf("a")
			})
		})
	}
}

// A file of another cluster with a much higher revision is restored, and then an older backup of
// the pair, when nothing but the record shows that revision.
func TestRestoreOfForeignFile(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor)
		p.mark("a", "saved")
		own := p.snapshotFile(p.Client("a"))
		node := lab.NewNode(t, minor)
		node.Start()
		_, err := node.Client().Put(p.WaitContext(), "foreign", "yes")
		p.Must(err)
		newest := p.mark("a", "not saved")
		p.restore("b", "--override-live-survivor", p.snapshotFile(node.Client()))
		p.restoredWith(map[string]bool{"foreign": true, "saved": false}, newest)

		newest = p.mark("a", "not saved")
		p.loseBothDisks()
		p.Must(os.RemoveAll(filepath.Join(p.store, string(backup.Snapshots))))
		for _, site := range lab.Sites {
			p.Must(p.Site(site).Start())
			p.reason(site, "disk-blank")
		}
		if got := p.restore("a", own); !got.NewKey {
			t.Errorf("restored %+v, and the key is not said to be lost", got)
		}
		p.restoredWith(map[string]bool{"foreign": false, "saved": true}, newest)
		lab.Until(p, "a snapshot is saved with a new key", func() bool { return len(p.items(backup.Snapshots)) > 0 })
	})
}

// Nothing is changed for a backup that cannot be read, and no older one is taken in its place.
func TestRestoreOfBadBackups(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor)
		older := p.save("a")
		p.mark("a", "saved")
		id := p.save("a")
		var verified struct {
			Snapshot       string
			Keys, Revision int
		}
		temp := t.TempDir()
		p.Must(json.Unmarshal([]byte(p.backup(0, "a", "verify", "--json", "--temp-dir", temp)), &verified))
		all, err := p.Client("a").Get(p.WaitContext(), "", clientv3.WithFromKey(), clientv3.WithCountOnly(),
			clientv3.WithRev(int64(verified.Revision)))
		p.Must(err)
		if left, _ := os.ReadDir(temp); verified.Snapshot != id || int64(verified.Keys) != all.Count || len(left) > 0 {
			t.Errorf("verified %+v and left %v, want %s with %d keys", verified, left, id, all.Count)
		}

		live := []string{"--yes", "--override-live-survivor"}
		path := p.path(backup.Named(p.items(backup.Snapshots), id)[0])
		whole, err := os.ReadFile(path)
		p.Must(err)
		flipped := slices.Clone(whole)
		flipped[len(flipped)-100] ^= 1
		for _, content := range [][]byte{whole[:len(whole)/2], flipped} {
			p.Must(os.WriteFile(path, content, 0o600))
			p.refused(1, "damaged", "a", live...)
			p.backup(1, "a", "verify")
		}
		p.backup(0, "a", "verify", older)
		p.Must(os.WriteFile(path, whole, 0o600))

		key, err := backup.NewKey()
		p.Must(err)
		wrong, dir := filepath.Join(temp, "wrong.key"), filepath.Join(temp, "data")
		p.Must(os.WriteFile(wrong, []byte(backup.Keys{key}.Text()), 0o600))
		for _, command := range [][]string{{"restore", "--yes"}, {"backup", "verify"}} {
			code, _, stderr := p.run(append(command, "--backup", p.store, "--backup-key-file", wrong, "--data-dir", dir)...)
			if _, err := os.Stat(dir); code != 1 || !strings.Contains(stderr, "--backup-key-file") || err == nil {
				t.Errorf("%s with a wrong key: status %d, %v, %s", command, code, err, stderr)
			}
		}

		file := p.snapshotFile(p.Client("a"))
		content, err := os.ReadFile(file)
		p.Must(err)
		content[len(content)/2] ^= 1
		p.Must(os.WriteFile(file, content, 0o600))
		p.refused(1, "does not match its hash", "a", append(live, file)...)
		p.Must(os.Truncate(file, 8192))
		p.refused(1, "truncated", "a", append(live, file)...)
		p.refused(1, "there is no snapshot or pair", "a", append(live, "20200101T000000.000Z")...)
	})
}

// A test restore on a member goes to another directory, and leaves the pair and its record alone.
func TestRestoreWithoutRecord(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := startBackedUp(t, minor)
		p.mark("a", "saved")
		p.save("a")
		newest, before := p.mark("a", "not saved"), p.record()
		for _, to := range lab.Minors {
			node := lab.NewNode(t, to)
			got := p.restore("a", "--data-dir", node.DataDir, "--name", node.Name, "--peer-url", node.PeerURL)
			if got.Record != "" || got.ClusterID == arbiter.FormatID(before.ClusterID) {
				t.Fatalf("restored %+v", got)
			}
			if to < minor {
				continue
			}
			node.Start()
			all, err := node.Client().Get(p.WaitContext(), "", clientv3.WithFromKey())
			p.Must(err)
			var keys []string
			for _, kv := range all.Kvs {
				keys = append(keys, string(kv.Key))
			}
			want := []string{"/forcing", "/twok/forced", "saved"}
			if all.Header.Revision < newest+1e12 || !slices.Equal(slices.DeleteFunc(keys, isWritten), want) {
				t.Errorf("etcd %s has revision %d, and the keys %q", to, all.Header.Revision, keys)
			}
		}
		if now := p.record(); now.Generation != before.Generation {
			t.Errorf("the record has become %+v", now)
		}
		(&reader{pair: p.pair}).has("not saved", true)
	})
}

// isWritten says whether a key is one of the lab's writer.
func isWritten(key string) bool { return strings.HasPrefix(key, "/lab") }

func TestRestoreRefusesNewerSnapshot(t *testing.T) {
	long(t)
	p := startBackedUp(t, "3.5")
	node := lab.NewNode(t, "3.6")
	node.Start()
	lab.Until(p, "the newer etcd has set its versions", func() bool {
		status, err := node.Client().Status(p.WaitContext(), node.ClientURL)
		return err == nil && status.StorageVersion == "3.6.0"
	})
	p.refused(1, "is of etcd 3.6, but this machine has etcd 3.5", "a", "--yes", "--override-live-survivor",
		p.snapshotFile(node.Client()))
}

// In etcd's container the environment names the arbiter. A test directory still gets no record, and
// none of the pair's keys.
func TestRestoreForATestInAContainer(t *testing.T) {
	long(t)
	p := startBackedUp(t, "3.7")
	before, dir := p.record().Generation, filepath.Join(t.TempDir(), "data")
	cmd := exec.CommandContext(p.WaitContext(), lab.Twok(p), "restore", "--yes", "--json", "--data-dir", dir,
		"--settings-file", p.installed("a"), "--backup", p.store)
	cmd.Env = append(os.Environ(), "TWOK_ARBITER="+p.Arbiter, "TWOK_DATA_DIR="+p.Site("a").DataDir)
	out, err := cmd.Output()
	var got restored
	p.Must(errors.Join(err, json.Unmarshal(out, &got)))
	keys, err := backup.StoredKeys(dir)
	if got.Record != "" || p.record().Generation != before || len(keys) > 0 || err != nil {
		t.Errorf("restored %+v with %d keys: %v", got, len(keys), err)
	}
}

// A machine that reaches no member, but has the record's URL, sees the pair by its writes.
func TestRestoreWatchesRecord(t *testing.T) {
	long(t)
	p := startBackedUp(t, "3.7")
	dir := filepath.Join(t.TempDir(), "data")
	cmd := exec.CommandContext(p.WaitContext(), lab.Twok(p), "restore", "--yes", "--arbiter", p.Arbiter,
		"--data-dir", dir, "--peer-url", "http://"+lab.FreeAddress(t), p.snapshotFile(p.Client("a")))
	reached := filepath.Join(t.TempDir(), "go on")
	cmd.Env = append(os.Environ(), "TWOK_FAILPOINTS=restore/prepared=pause:"+reached)
	generation := p.record().Generation
	p.Must(cmd.Start())
	lab.Until(p, "it is prepared", func() bool { _, err := os.Stat(reached + ".reached"); return err == nil })
	p.Must(os.WriteFile(reached, nil, 0o600))
	p.consistently("nothing is ordered", 3*time.Second, func(context.Context) error {
		if now := p.record().Generation; now != generation {
			return fmt.Errorf("generation %d", now)
		}
		return nil
	})
	p.swap(func(*arbiter.Record) {}) // as the pair does once a minute
	err := cmd.Wait()
	if _, statErr := os.Stat(dir); cmd.ProcessState.ExitCode() != 40 || statErr == nil {
		t.Errorf("the command ends with %v, and its directory: %v", err, statErr)
	}
}

// After a kill at any step the same command restores, and the original data are still there.
func TestRestoreIsKilled(t *testing.T) {
	long(t)
	for i, step := range []string{"fetched", "prepared", "ordered", "stopped", "named", "exchanged", "released"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			on(t, lab.Minors[i%len(lab.Minors)], func(t *testing.T, minor string) {
				p := startBackedUp(t, minor, func(c *lab.Config) {
					if i%2 == 1 {
						external(c)
					}
				})
				p.mark("a", "saved")
				id := p.save("a")
				newest, former := p.mark("a", "not saved"), p.walID("a")
				cmd := exec.CommandContext(p.WaitContext(), lab.Twok(p),
					p.restoreArgs("a", "--yes", "--override-live-survivor", id)...)
				cmd.Env = append(os.Environ(), "TWOK_FAILPOINTS=restore/"+step+"=kill")
				if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != -1 {
					t.Fatalf("it was not killed: %s", out)
				}
				lab.Eventually(p, "the command is repeated", func(context.Context) error {
					code, stdout, stderr := p.run(p.restoreArgs("a", "--yes", "--override-live-survivor", id)...)
					switch code {
					case 0:
						return nil
					case 24: // the agent was carrying out the first order
					default:
						t.Fatalf("status %d: %s%s", code, stdout, stderr)
					}
					return errors.New(stderr)
				})
				p.restoredWith(map[string]bool{"saved": true, "not saved": false}, newest)
				wals, err := filepath.Glob(filepath.Join(p.Site("a").DataDir, "member.set-aside-restore-*", "wal"))
				p.Must(err)
				if !slices.ContainsFunc(wals, func(dir string) bool {
					md, err := walsurgery.ReadMetadata(dir)
					return err == nil && md.MemberID == former
				}) {
					t.Errorf("none of %q is the original member's", wals)
				}
				if _, err := os.Stat(filepath.Join(p.Site("a").DataDir, "twok-restore.tmp")); err == nil {
					t.Error("the work directory is left")
				}
			})
		})
	}
}

// The guard logs in with the installed password, and the restored pair has the snapshot's users.
func TestRestoreWithPasswords(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p, password := startWithPassword(t, minor, external)
		p.Writer.Stop()
		p.mark("a", "saved")
		file := p.snapshotFile(p.Client("a"))
		newest := p.mark("a", "not saved")
		_, err := p.Client("a").UserAdd(p.WaitContext(), "later", "password")
		p.Must(err)
		args := []string{"restore", "--settings-file", p.installed("a"), "--yes", file, "--client-cert",
			p.Config.TLS.Cert, "--client-key", p.Config.TLS.Key, "--user", "twok", "--password-file", password}
		if code, _, stderr := p.run(args...); code != 40 || !strings.Contains(stderr, "has a leader") {
			t.Errorf("status %d: %s", code, stderr)
		}
		code, stdout, stderr := p.run(append(args, "--override-live-survivor")...)
		if code != 0 || !strings.Contains(stdout, "Restart each client that logs in") {
			t.Fatalf("status %d: %s%s", code, stdout, stderr)
		}
		p.restoredWith(map[string]bool{"saved": true, "not saved": false}, newest)
		users, err := p.Client("b").UserList(p.WaitContext())
		p.Must(err)
		auth, err := p.Client("b").AuthStatus(p.WaitContext())
		p.Must(err)
		if !auth.Enabled || !slices.Contains(users.Users, "twok") || slices.Contains(users.Users, "later") {
			t.Errorf("authentication is on: %t, with the users %q", auth.Enabled, users.Users)
		}
	})
}

// A forced claim of a member in the middle of a rejoin goes back to newer data that were set aside.
// That must not undo a restore. Nothing runs at the site while the command does.
func TestRestoreInRejoin(t *testing.T) {
	long(t)
	p := startBackedUp(t, "3.7")
	p.mark("a", "saved")
	p.save("a")
	newest := p.mark("a", "not saved")
	for _, site := range lab.Sites {
		p.Must(p.Site(site).Kill())
	}
	state, warning, err := statefile.Load(p.Site("a").DataDir)
	p.Must(errors.Join(warning, err))
	p.Must(state.UpdateSite(func(s *statefile.Site) bool { s.SetAside = true; return true }))
	code, stdout, stderr := p.run(p.restoreArgs("a", "--yes", "--wait", "1s")...)
	if code != 43 || !strings.Contains(stdout, "once its agent and etcd run") {
		t.Fatalf("status %d: %s%s", code, stdout, stderr)
	}
	for _, site := range lab.Sites {
		p.Must(p.Site(site).Start())
	}
	p.restoredWith(map[string]bool{"saved": true, "not saved": false}, newest)
}
