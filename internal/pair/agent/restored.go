package agent

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"twok/internal/daemon"
	"twok/internal/pair/failover"
	pairtoken "twok/internal/pair/token"
	"twok/walsurgery"
)

// detectRestore keeps Status.Restored. That decides nothing: it lets `twok status` explain why the
// record does not fit the data. It returns when the pair has got over the restore.
func (a *Agent) detectRestore(ctx context.Context) {
	defer a.restored.Store(false)
	var cluster uint64 // of the restored log; 0: it was not restored
	for role := failover.Starting.String(); daemon.Sleep(ctx, time.Second); {
		st := a.Status()
		if st.Armed || st.Role == failover.Alone.String() || a.cfg().Mode == daemon.Off {
			return
		}
		if st.Role != role { // a WAL takes too long to read it at each poll
			role = st.Role
			var err error
			cluster, err = restoredCluster(a.cfg().DataDir)
			if err != nil {
				a.log.Debug("whether the data were restored is not known", zap.Error(err))
			}
		}
		// A restore with a new cluster token has another ID than the record of the former pair.
		newToken := st.record.cluster != 0 && st.record.cluster != cluster
		a.restored.Store(cluster != 0 && !newToken)
	}
}

// restoredCluster returns the cluster ID of a log that began with `etcdutl snapshot restore` and
// holds no write of the pair token, or else 0. Only a restore makes a snapshot of term 1, because
// the first leader is elected in term 2. The log stays in term 1 if a member is fenced before that.
func restoredCluster(dataDir string) (uint64, error) {
	names, err := os.ReadDir(filepath.Join(dataDir, "member", "snap"))
	ofTermOne := func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), "0000000000000001-") }
	if !slices.ContainsFunc(names, ofTermOne) {
		return 0, err // so an ordinary member's WAL is not read at all
	}
	wal := filepath.Join(dataDir, "member", "wal")
	// The first segment of a log is small enough to be read beside a failover.
	if newest, err := walsurgery.NewestSegment(wal); err != nil || newest > 0 {
		return 0, err
	}
	log, err := walsurgery.Inspect(zap.NewNop(), wal)
	if err != nil {
		return 0, err
	}
	sum := log.Summary()
	if sum.Snapshot.Term != 1 {
		return 0, log.Close()
	}
	for e := range log.Entries() {
		if bytes.Contains(e.Data, []byte(pairtoken.Key)) {
			return 0, log.Close()
		}
	}
	return sum.ClusterID, log.Close()
}
