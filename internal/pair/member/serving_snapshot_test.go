package member

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"twok/internal/pair/failover"
	"twok/testing/lab"
	"twok/walsurgery"
)

func TestSnapshotBetweenTheReadsOfDatabaseAndLog(t *testing.T) {
	t.Parallel()
	lab.EachVersion(t, snapshotBetweenTheReads)
}

func snapshotBetweenTheReads(t *testing.T, minor string) {
	n := lab.NewNode(t, minor, "--snapshot-count", "5")
	n.Start()
	n.Serving()
	n.Kill()
	oldCopy := t.TempDir()
	if err := os.CopyFS(oldCopy, os.DirFS(n.DataDir)); err != nil {
		t.Fatal(err)
	}
	n.Start()
	client := n.Serving()
	var db Serving
	lab.Until(t, "the database has a member", func() bool {
		db, _ = ReadServing(n.DataDir, &mvccpb.KeyValue{}) // which has none after an error
		return db.db.applied > 0
	})
	var log *walsurgery.Log
	lab.Eventually(t, "etcd takes a snapshot", func(ctx context.Context) (err error) {
		if _, err := client.Put(ctx, "key", ""); err != nil {
			return err
		}
		log, err = walsurgery.Inspect(nil, filepath.Join(n.DataDir, "member", "wal"))
		if err == nil && log.Summary().Snapshot.Index <= db.db.applied {
			return errors.Join(errors.New("it has none yet"), log.Close())
		}
		return err
	})
	defer log.Close()
	if d, err := db.Data(log, 0); d.Problem != failover.None || d.Snap > d.Applied {
		t.Errorf("%s, with a snapshot at %d and %d applied: %v", d.Problem, d.Snap, d.Applied, err)
	}
	db.dataDir = oldCopy
	if d, err := db.Data(log, 0); d.Problem != failover.DataUnreadable {
		t.Errorf("with a database that stays behind: %s, %v", d.Problem, err)
	}
}
