package bump

import (
	"fmt"
	"slices"

	"twok/internal/pair/member"
	"twok/internal/pair/raftconf"
	"twok/internal/pair/snapfile"
	"twok/walsurgery"
)

// checkNoV2Data refuses a member of etcd 3.5 whose clients use the v2 API. Their data are only in
// the newest snapshot file and the log after it, so a snapshot of ours would drop them.
func checkNoV2Data(dataDir string, log *walsurgery.Log) error {
	start := log.Summary().Snapshot.Index
	files, err := snapfile.List(dataDir)
	if err != nil {
		return err
	}
	snapshots, err := snapfile.Read(files)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(snapshots, func(s raftconf.Snapshot) bool {
		return s.Index == start && s.V2Data
	})
	if i >= 0 {
		return fmt.Errorf("%w: %s has v2 API data", ErrUnsupported, snapshots[i].Path)
	}
	for e := range log.From(start + 1) {
		if e.Err != nil {
			return e.Err
		}
		if member.WritesV2Data(e.Data) {
			return fmt.Errorf("%w: entry %d is a v2 API write", ErrUnsupported, e.Index)
		}
	}
	return nil
}
