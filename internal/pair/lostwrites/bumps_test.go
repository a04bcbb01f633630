package lostwrites

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/internal/pair/bump"
	"twok/internal/pair/member"
	"twok/testing/lab"
	"twok/walsurgery"
)

// force makes a forced claim at a stopped member that is alone.
func (p *pair) force(site string, generation uint64) {
	p.Helper()
	dir := p.Site(site).DataDir
	lock, err := member.Acquire(p.WaitContext(), dir, func(context.Context) error { return nil })
	p.Must(err)
	log, err := walsurgery.Open(nil, p.wal(site))
	p.Must(err)
	plan, err := log.Plan(nil, walsurgery.MinTerm(generation<<32), walsurgery.WithSnapshot())
	p.Must(err)
	claim := bump.Claim{RecordID: recordID, Generation: generation}
	_, err = bump.Prepare(zap.NewNop(), dir, log, plan, claim, nil)
	p.Must(err)
	p.Must(log.Apply(plan))
	p.Must(bump.Settle(p.WaitContext(), dir, lock, log.Summary()))
	p.Must(errors.Join(log.Close(), lock.Release()))
}

// The overridden directory has a bump of its own beyond the fork. What it wrote before that bump is
// lost too, although the revisions in between do not exist.
func TestOwnBump(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	for _, writesBefore := range []int{0, 5} {
		t.Run(fmt.Sprint(writesBefore), func(t *testing.T) {
			t.Parallel()
			p := startPair(t, "3.6")
			put := func(site, key string) int64 {
				r, err := p.Client(site).Put(p.WaitContext(), key, site)
				p.Must(err)
				return r.Header.Revision
			}
			put("a", "shared")
			fork := put("b", "both")
			p.Must(p.Site("a").WaitServing(p.WaitContext()))
			p.split()
			want := map[string]Status{"after": Lost, "both": Superseded}
			p.lead("a")
			for i := range writesBefore {
				key := fmt.Sprint("before", i)
				put("a", key)
				want[key] = Lost
			}
			p.kill("a")
			p.force("a", 3)
			p.lead("a")
			put("a", "after")
			put("a", "both")
			p.flush(p.Client("a"))
			p.kill("a")
			p.lead("b")
			put("b", "theirs")
			put("b", "both")
			p.kill("b")
			p.force("b", 5)
			p.lead("b")

			l := p.open(p.against())
			if l.LowRevision != fork || l.HighRevision != fork {
				t.Errorf("the fork is at revision %d, not %d to %d", fork, l.LowRevision, l.HighRevision)
			}
			notes := strings.Join(l.Notes, "\n")
			if strings.Contains(notes, "COMPACTED") != (writesBefore > 0) {
				t.Errorf("notes: %s", notes)
			}
			p.Must(l.Compare(p.WaitContext(), p.Client("b")))
			got := map[string]Status{}
			for _, k := range l.Keys {
				if !k.Internal {
					got[string(k.Key)] = k.Status
				}
			}
			if !maps.Equal(got, want) {
				t.Errorf("listed %v, want %v", got, want)
			}

			// The survivor's bump refutes a fork that is too high, and takes its place.
			l.LowRevision, l.HighRevision = fork+3*bump.Stride+9, fork+3*bump.Stride+9
			p.Must(l.Compare(p.WaitContext(), p.Client("b")))
			after := func(k Key) bool { return string(k.Key) == "after" && !k.MayPredateFork }
			if notes := strings.Join(l.Notes, "\n"); !strings.Contains(notes, "contradict") ||
				!slices.ContainsFunc(l.Keys, after) {
				t.Errorf("notes: %s; keys: %+v", notes, l.Keys)
			}

			l.Notes = nil
			p.Must(l.narrowByBumps(p.WaitContext(), withoutBumps{p.Client("b")}))
			if len(l.Notes) != 1 || !strings.Contains(l.Notes[0], "may not read") {
				t.Errorf("notes: %q", l.Notes)
			}

			p.lead("a")
			_, err := p.Client("a").Delete(p.WaitContext(), bump.Key)
			p.Must(err)
			p.flush(p.Client("a"))
			p.kill("a")
			if notes := strings.Join(p.open(p.atFork()).Notes, "\n"); !strings.Contains(notes,
				"may be missing: the key "+bump.Key+" was deleted") {
				t.Errorf("notes: %s", notes)
			}
		})
	}
}

// withoutBumps is the client of a user who may read every key but that of the bumps.
type withoutBumps struct{ clientv3.KV }

func (c withoutBumps) Get(ctx context.Context, key string,
	opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	if key == bump.Key {
		return nil, rpctypes.ErrPermissionDenied
	}
	return c.KV.Get(ctx, key, opts...)
}
