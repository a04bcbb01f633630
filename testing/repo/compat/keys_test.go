package compat

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/bump"
	"twok/internal/pair/digest"
	"twok/internal/pair/member"
	"twok/testing/lab"
)

// The keys are spelled out, because the program's constants could change.
const (
	reportsPrefix = "/twok/agent/"
	reportsFile   = "reports.json"
	digestKey     = "/twok/digest"
	forcedKey     = "/twok/forced"
	forcedFile    = "forced.json"
)

// storedKey is a key as etcd had it.
type storedKey struct {
	Key, Value string
	Lease      int64
}

// keepReports stores the agents' reports, if this release has any.
func (p *tour) keepReports(moment, site string) {
	var reports []storedKey
	get := must(p.Client(site).Get(p.WaitContext(), reportsPrefix, clientv3.WithPrefix()))(p)
	for _, kv := range get.Kvs {
		p.seen.addJSON(p, reportsPrefix+"ID", kv.Value)
		value := string(kv.Value)
		for _, name := range []string{"a", "b"} { // lost_writes names a directory
			value = strings.ReplaceAll(value, p.Site(name).DataDir, storedDataDir)
		}
		reports = append(reports, storedKey{string(kv.Key), value, kv.Lease})
	}
	if len(reports) > 0 {
		write(p, filepath.Join(p.stored, moment, reportsFile),
			must(json.MarshalIndent(reports, "", "  "))(p))
	}
}

// eachReleaseWithKeys is for the releases that have reports and digests. They came with kubeadm.
func eachReleaseWithKeys(t *testing.T, f func(t *testing.T, dir string, n *lab.Node)) {
	n := lab.NewNode(t, "3.7")
	n.Start()
	eachReleaseWith(t, "kubeadm", func(t *testing.T, dir string) { f(t, dir, n) })
}

func valueOf(t testing.TB, c clientv3.KV, key string) []byte {
	t.Helper()
	get := must(c.Get(lab.Context(t), key))(t)
	if len(get.Kvs) == 0 {
		t.Fatalf("etcd has no %s", key)
	}
	return get.Kvs[0].Value
}

// A stored report is found under its member's ID, and is published again with every field.
func TestStoredReports(t *testing.T) {
	t.Parallel()
	eachReleaseWithKeys(t, func(t *testing.T, dir string, n *lab.Node) {
		ctx, c := lab.Context(t), n.Serving()
		own := arbiter.FormatID(must(c.Status(ctx, n.ClientURL))(t).Header.MemberId)
		lease := must(c.Grant(ctx, int64(lab.WaitTimeout.Seconds())))(t).ID
		for _, file := range find(t, dir, "stored", "*", reportsFile) {
			var reports []storedKey
			check(t, json.Unmarshal(must(os.ReadFile(file))(t), &reports))
			for _, stored := range reports {
				if !agentreport.OwnsLease(stored.Lease) {
					t.Errorf("%s: the lease %x is not taken for that of a report", file, stored.Lease)
				}
				must(c.Put(ctx, stored.Key, stored.Value, clientv3.WithLease(lease)))(t)
				id := must(strconv.ParseUint(strings.TrimPrefix(stored.Key, reportsPrefix), 16, 64))(t)
				report, found := must(agentreport.Read(ctx, c))(t)[arbiter.FormatID(id)]
				if !found {
					t.Fatalf("%s: %s is not read: %s", file, stored.Key, stored.Value)
				}
				publisher := agentreport.Publisher{Client: c}
				check(t, publisher.Publish(ctx, own, report))
				intact(t, file, []byte(stored.Value), valueOf(t, c, reportsPrefix+own))
				check(t, publisher.Withdraw(ctx))
			}
		}
	})
}

// keepForcedClaims stores their list, if this release writes one.
func (p *tour) keepForcedClaims(site string) {
	if !p.seen[joinFact] {
		return
	}
	claims := valueOf(p, p.Client(site), forcedKey)
	p.seen.addJSON(p, forcedKey, claims)
	write(p, filepath.Join(p.stored, "forced", forcedFile), claims)
}

// The next forced claim writes the stored ones again with every field.
func TestStoredForcedClaims(t *testing.T) {
	if bump.Key != forcedKey {
		t.Errorf("forced claims are looked for in %s", bump.Key)
	}
	for _, file := range find(t, "testdata", "*", "stored", "forced", forcedFile) {
		stored := must(os.ReadFile(file))(t)
		history := must(bump.Decode(stored))(t)
		intact(t, file, stored, must(json.Marshal(history))(t))
		r := must(arbiter.Decode(must(os.ReadFile(filepath.Join(filepath.Dir(file), "record.json")))(t)))(t)
		want := bump.Claim{RecordID: r.ID, Generation: r.Generation}
		if len(history) == 0 || history[len(history)-1].Claim != want {
			t.Errorf("%s is read as %+v, which does not end with %+v", file, history, want)
		}
	}
}

// recordDigests stores the digest's key in each state, and the database that "done" sums up.
func recordDigests(t *testing.T, twok, stored string) {
	p := lab.StartPair(t, "3.7", func(c *lab.Config) { c.Twok = twok })
	ctx := p.WaitContext()
	for i := range 20 { // so large that the learner's agent asks for a digest
		must(p.Client("a").Put(ctx, fmt.Sprint("/large/", i), strings.Repeat("v", 1<<20)))(t)
	}
	aloneByCut(p)
	p.HealLink()
	p.WaitForWhole()
	leader := p.Site(p.LeaderSite())
	c := p.Client(p.LeaderSite())
	writes := c.Watch(ctx, digestKey, clientv3.WithRev(1))
	var seen [][]byte
	// await stores and returns the next value with a state.
	await := func(state string) []byte {
		for {
			for len(seen) > 0 {
				value := seen[0]
				seen = seen[1:]
				if bytes.Contains(value, []byte(`"state":"`+state+`"`)) {
					write(t, filepath.Join(stored, state+".json"),
						bytes.ReplaceAll(value, []byte(leader.DataDir), []byte(storedDataDir)))
					return value
				}
			}
			batch, open := <-writes
			if !open || batch.Err() != nil {
				t.Fatalf("%s did not become %s: %v", digestKey, state, batch.Err())
			}
			for _, e := range batch.Events {
				seen = append(seen, e.Kv.Value)
			}
		}
	}
	wanted := await("wanted")
	await("done")

	// A leader with a learner answers that request again, for a database that is small enough to
	// store. The other states are its answers to the same request.
	must(c.Delete(ctx, "/large/", clientv3.WithPrefix()))(t)
	revision := must(c.Put(ctx, "/small", "first"))(t).Header.Revision
	must(c.Compact(ctx, revision, clientv3.WithCompactPhysical()))(t)
	must(c.Put(ctx, "/small", "second"))(t)
	must(c.Defragment(ctx, leader.ClientURL))(t)
	learner := []string{"http://" + lab.FreeAddress(t)}
	lab.Eventually(t, "a learner is added", func(ctx context.Context) error {
		_, err := c.MemberAddAsLearner(ctx, learner)
		return err
	})
	must(c.Put(ctx, digestKey, string(wanted)))(t)
	running := await("running")
	await("done")
	snapshot := must(c.SnapshotWithVersion(ctx))(t).Snapshot
	db := must(io.ReadAll(snapshot))(t)
	check(t, snapshot.Close())
	write(t, filepath.Join(stored, "db"), db[:len(db)-sha256.Size])

	file := member.DBPath(leader.DataDir)
	check(t, os.Rename(file, file+".away"))
	revision = must(c.Put(ctx, digestKey, string(running)))(t).Header.Revision
	await("failed")
	check(t, os.Rename(file+".away", file))
	must(c.Compact(ctx, revision, clientv3.WithCompactPhysical()))(t)
	must(c.Put(ctx, digestKey, string(running)))(t)
	await("compacted")
}

var digestRevision = regexp.MustCompile(`"revision":\d+`)

// Today's code takes each side of a stored exchange, and has the same digest of the same database.
func TestStoredDigests(t *testing.T) {
	t.Parallel()
	eachReleaseWithKeys(t, func(t *testing.T, dir string, n *lab.Node) {
		ctx, c := lab.Context(t), n.Serving()
		stored := func(name string) []byte {
			return must(os.ReadFile(filepath.Join(dir, "stored", "digest", name)))(t)
		}
		// at is a stored value for a request of this etcd.
		at := func(state string, revision int64) []byte {
			return digestRevision.ReplaceAll(stored(state+".json"),
				fmt.Appendf(nil, `"revision":%d`, revision))
		}
		var failure struct {
			Revision int64
			Error    string
		}
		check(t, json.Unmarshal(stored("failed.json"), &failure))
		data := t.TempDir()
		write(t, member.DBPath(data), stored("db"))
		sum := must(member.DigestAt(ctx, data, failure.Revision))(t)

		for state, outcome := range map[string]struct{ read, compared error }{
			"done":      {},
			"compacted": {member.ErrCompacted, member.ErrCompacted},
			"failed":    {errors.New(failure.Error), digest.ErrUnreadable},
		} {
			revision := must(c.Put(ctx, digestKey, string(stored("wanted.json"))))(t).Header.Revision
			err := digest.Answer(ctx, c, func(context.Context, int64) (member.Digest, error) {
				intact(t, "running", at("running", revision), valueOf(t, c, digestKey))
				return sum, outcome.read
			})
			if !errors.Is(err, outcome.read) {
				check(t, err)
			}
			intact(t, state, at(state, revision), valueOf(t, c, digestKey))

			var asked *clientv3.GetResponse
			equal, err := digest.Compare(ctx, c,
				func(_ context.Context, revision int64) (_ member.Digest, err error) {
					asked, err = c.Get(ctx, digestKey)
					if err == nil {
						_, err = c.Put(ctx, digestKey, string(at(state, revision)))
					}
					return sum, err
				})
			if equal != (state == "done") || !errors.Is(err, outcome.compared) {
				t.Fatalf("the answer %s gives %t, %v", stored(state+".json"), equal, err)
			}
			if state == "failed" && !strings.Contains(err.Error(), failure.Error) {
				t.Errorf("the survivor's error %q is read as %v", failure.Error, err)
			}
			intact(t, "wanted", stored("wanted.json"), asked.Kvs[0].Value)
		}

		// An answer that a released agent has begun is completed.
		must(c.Put(ctx, digestKey, string(stored("running.json"))))(t)
		check(t, digest.Answer(ctx, c, func(ctx context.Context, at int64) (member.Digest, error) {
			return member.DigestAt(ctx, data, at)
		}))
		intact(t, "done", stored("done.json"), valueOf(t, c, digestKey))
	})
}
