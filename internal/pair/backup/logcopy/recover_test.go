package logcopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/mvcc"

	"twok/internal/pair/backup"
	"twok/internal/pair/backup/objects"
	"twok/internal/pair/member"
	"twok/internal/pair/replay"
	"twok/testing/lab"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// unsure is a store that takes every third object and reports an error all the same.
type unsure struct {
	objects.Store
	puts *int
}

var errUnsure = errors.New("the answer was lost")

func (s unsure) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	*s.puts++
	if err := s.Store.Put(ctx, name, r, size); err != nil || *s.puts%3 != 0 {
		return err
	}
	return errUnsure
}

// The recovered database hashes as the source does, across segments of the WAL and of the copy,
// repeated uploads, a new sender, and a compaction. A wrong checkpoint ends it at the one before.
func TestRecoverGivesTheSourcesDatabase(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, minor string) {
		ctx := lab.Context(t)
		node := lab.NewNode(t, minor)
		node.Start()
		c := node.Serving()
		key, err := backup.NewKey()
		must(t, err)
		repo := backup.Repository{Store: unsure{objects.Dir(t.TempDir()), new(0)}, Keys: backup.Keys{key}}
		from := backup.Source{Origin: backup.Origin{Pair: "p", Generation: 2, Member: 1},
			DataDir: node.DataDir, Client: c, Key: key}
		sender := &Sender{Repository: repo, Limit: backup.Limit(0)}
		defer sender.Close()
		send := func() (revision int64) {
			got, err := c.Get(ctx, "k")
			must(t, err)
			lab.Until(t, "the database has the last write", func() bool {
				at, err := member.ReadCheckpoint(node.DataDir)
				return err == nil && at.Revision == got.Header.Revision
			})
			for err = errUnsure; errors.Is(err, errUnsure); {
				err = sender.Send(ctx, from)
			}
			must(t, err)
			return got.Header.Revision
		}
		if err := sender.Send(ctx, from); !errors.Is(err, ErrNoBase) {
			t.Fatalf("without a token and a snapshot: %v", err)
		}
		lab.Until(t, "the database has an entry", func() bool {
			at, err := member.ReadCheckpoint(node.DataDir)
			return err == nil && at.Index > 0
		})
		base, err := repo.Save(ctx, from, backup.Limit(0))
		must(t, err)

		var revisions []int64
		for round := range 4 {
			lease, err := c.Grant(ctx, 600)
			must(t, err)
			for i := range 20 {
				_, err := c.Txn(ctx).If(clientv3.Compare(clientv3.Version("k"), ">", i)).
					Then(clientv3.OpPut(fmt.Sprint("leased", round), "", clientv3.WithLease(lease.ID))).
					Else(clientv3.OpPut("k", "v")).Commit()
				must(t, err)
				_, err = c.Put(ctx, "large", strings.Repeat("x", 900_000))
				must(t, err)
			}
			switch round {
			case 1:
				_, err = c.Revoke(ctx, lease.ID)
				must(t, errors.Join(err, sender.Close()))
			case 2:
				_, err = c.Compact(ctx, revisions[1], clientv3.WithCompactPhysical())
				must(t, err)
			}
			revisions = append(revisions, send())
		}

		items, err := repo.List(ctx, backup.Log)
		must(t, err)
		plan := ForSnapshot(items, base)
		check := func(revision int64) Recovered {
			f, err := os.Create(filepath.Join(t.TempDir(), "db"))
			must(t, err)
			defer f.Close()
			got, err := Recover(ctx, repo, plan, nil, f)
			must(t, err)
			want, err := c.HashKV(ctx, node.ClientURL, revision)
			must(t, err)
			must(t, replay.OnFile(f.Name(), nil, func(copied *replay.Copy) error {
				hash, now, err := copied.KV.HashStorage().HashByRev(revision)
				leased, rangeErr := copied.KV.Range(ctx, []byte("leased"), []byte("leasee"), mvcc.RangeOptions{})
				if err := errors.Join(err, rangeErr); err != nil {
					return err
				}
				if hash.Hash != want.Hash || now != revision || got.At.Revision != revision || len(leased.KVs) == 0 {
					t.Errorf("hash %x at revision %d, %+v; want %x at %d", hash.Hash, now, got.At, want.Hash, revision)
				}
				return nil
			}))
			return got
		}
		if got := check(revisions[3]); got.Mismatch != nil || len(plan.Segments) < 12 {
			t.Errorf("%d segments: %v", len(plan.Segments), got.Mismatch)
		}

		wrong := plan.End()
		var plain, sealed bytes.Buffer
		must(t, repo.Fetch(ctx, wrong, &plain))
		wrong.Revision++
		must(t, new(backup.Sealer).Seal(&sealed, key, wrong, func(w io.Writer) error {
			_, err := plain.WriteTo(w)
			return err
		}))
		wrong.Size, wrong.Stored = int64(sealed.Len()), int64(sealed.Len())
		must(t, repo.Store.(unsure).Store.Put(ctx, wrong.Name(), &sealed, wrong.Size))
		plan.Segments[len(plan.Segments)-1] = wrong
		if got := check(revisions[2]); got.Mismatch == nil {
			t.Error("the mismatch is not reported")
		}
	})
}
