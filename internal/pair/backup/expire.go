package backup

import "slices"

// Expired returns what a member may delete so that keep snapshots remain. items are as List returns
// them.
//
// The log stays back to the second newest snapshot, so that it is still of use if the newest one
// turns out to be damaged.
func Expired(items []Item, by Origin, keep int) []Item {
	items = OfPair(items, by.Pair)
	snapshots := WholeSnapshots(items)
	isOverridden := slices.ContainsFunc(items,
		func(it Item) bool { return it.Generation > by.Generation })
	if isOverridden || len(snapshots) == 0 {
		return nil
	}
	keep = min(max(keep, 1), len(snapshots))
	oldestKept := snapshots[len(snapshots)-keep]
	logBase := snapshots[len(snapshots)-min(keep, 2)]
	return Select(items, func(it Item) bool {
		if it.Folder == Log {
			return it.Compare(logBase) < 0
		}
		return it.Compare(oldestKept) < 0
	})
}
