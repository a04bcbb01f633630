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

	"twok/internal/failover"
	"twok/internal/pairtoken"
	"twok/walsurgery"
)

// detectRestore keeps Status.Restored. That decides nothing: it lets `twok status` explain why the
// record does not fit the data. It returns when the pair has got over the restore.
func (a *Agent) detectRestore(ctx context.Context) {
	defer a.restored.Store(false)
	for role := failover.Starting.String(); sleep(ctx, time.Second); {
		st := a.Status()
		if st.Armed || st.Role == failover.Alone.String() || a.cfg.Mode == Off {
			return
		}
		if st.Role == role {
			continue // a WAL takes too long to read it at each poll
		}
		role = st.Role
		restored, err := restoredPair(a.cfg.DataDir)
		if err != nil {
			a.log.Debug("whether the data were restored is not known", zap.Error(err))
		}
		a.restored.Store(restored)
	}
}

// restoredPair says whether a member's log began with `etcdutl snapshot restore`, has had a leader,
// and holds no write of the pair token. Only a restore makes a snapshot of term 1, because the
// first leader is elected in term 2. A leader shows that the other member was restored too.
func restoredPair(dataDir string) (bool, error) {
	names, err := os.ReadDir(filepath.Join(dataDir, "member", "snap"))
	ofTermOne := func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), "0000000000000001-") }
	if !slices.ContainsFunc(names, ofTermOne) {
		return false, err // so an ordinary member's WAL is not read at all
	}
	wal := filepath.Join(dataDir, "member", "wal")
	// The first segment of a log is small enough to be read beside a failover.
	if newest, err := walsurgery.NewestSegment(wal); err != nil || newest > 0 {
		return false, err
	}
	log, err := walsurgery.Inspect(zap.NewNop(), wal)
	if err != nil {
		return false, err
	}
	sum := log.Summary()
	restored := sum.Snapshot.Term == 1 && sum.Last.Term > 1
	for e := range log.Entries() {
		if !restored {
			break
		}
		restored = !bytes.Contains(e.Data, []byte(pairtoken.Key))
	}
	return restored, log.Close()
}
