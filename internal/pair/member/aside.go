package member

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.uber.org/zap"

	"twok/internal/pair/failover"
	"twok/walsurgery"
)

// asideName matches a directory that a rejoin has set aside, with its reason and its time.
var asideName = regexp.MustCompile(`^member\.set-aside-(.*)-(\d{8}T\d{6}Z(?:\.\d+)?)$`)

// Aside is a member directory that a rejoin has set aside.
type Aside struct {
	Path string
	Last walsurgery.Position // the end of its log
}

// BetterAside returns the directory from which a forced claim gives up fewer writes than from the
// present log, or the zero value (P18). For an empty log that is the newest one with usable data.
// Otherwise only the one counts that an unfinished rejoin has set aside, as rejoining says, because
// an older one may be from before a restore. The error names those that could not be read.
func BetterAside(dataDir string, present walsurgery.Summary, rejoining bool) (Aside, error) {
	empty := present.Last.Index == 0
	isRestored := present.Snapshot.Term == 1 // see restoredAlone. Newer data are not wanted then.
	if !empty && !rejoining || isRestored {
		return Aside{}, nil
	}
	entries, err := os.ReadDir(dataDir)
	var names [][]string
	for _, e := range entries {
		if parts := asideName.FindStringSubmatch(e.Name()); parts != nil {
			names = append(names, parts)
		}
	}
	slices.SortFunc(names, func(a, b []string) int { return strings.Compare(b[2], a[2]) })
	for i, parts := range names {
		// Data on which etcd has failed are a last resort.
		doubtful := i > 0 || strings.HasPrefix(parts[1], failover.StartFailed.String())
		if isSpoiled(parts[1]) || doubtful && !empty {
			continue
		}
		path := filepath.Join(dataDir, parts[0])
		log, readErr := walsurgery.Inspect(zap.NewNop(), filepath.Join(path, "wal"))
		if readErr != nil {
			err = errors.Join(err, readErr)
			continue
		}
		old := log.Summary()
		err = errors.Join(err, log.Close())
		order := cmp.Or(cmp.Compare(old.Last.Term, present.Last.Term),
			cmp.Compare(old.Last.Index, present.Last.Index))
		if old.ClusterID == present.ClusterID && order > 0 {
			return Aside{path, old.Last}, err
		}
	}
	return Aside{}, err
}

var generationSuffix = regexp.MustCompile(`-g\d+$`)

// storedSpoiled are labels that 0.5.0 gave to data of no use. Their reasons have other names now.
var storedSpoiled = []string{"wal-unreadable", "database-unreadable", "data-insane",
	"unknown-conf-change"}

func isSpoiled(label string) bool {
	reason := generationSuffix.ReplaceAllString(label, "")
	return failover.ReasonNamed(reason).SpoilsData() || slices.Contains(storedSpoiled, reason)
}
