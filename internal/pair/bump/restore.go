package bump

import "sort"

// Restore is what shows how far the clients of a snapshot's cluster may have come since.
type Restore struct {
	Revision int64   // of the snapshot
	History  History // in the snapshot
	// Record has the highest known generation. Its RecordID is empty unless the snapshot was saved
	// under this record, and the record has lost nothing since.
	Record Claim
	Seen   int64 // the highest revision that a member or a backup shows
}

// Least is a revision that no client has seen. Without the snapshot's own record, it also leaves
// room for a restore by hand and for the forced claims of another record.
func (r Restore) Least() int64 {
	next := Claim{r.Record.RecordID, r.Record.Generation + 1}
	least := raised(r.Revision, offset(next.Generation)+LeastForRestore)
	if next.RecordID != "" {
		least = r.History.target(r.Revision, next)
	}
	return max(least, raised(r.Seen, Stride))
}

// ForRecord raises the record's generation until its offset is at least Least, and returns both.
//
// The restored revision is then a function of the generation alone, whatever the snapshot's was. So
// the record shows the next restore how far clients have come, even if all disks are lost.
// That ends a tenth below Ceiling.
func (r Restore) ForRecord() (generation uint64, revision int64) {
	least := r.Least()
	if least > Ceiling-Ceiling/10 {
		return r.Record.Generation, least
	}
	first := sort.Search(Ceiling/lateStride, func(g int) bool { return offset(uint64(g)) >= least })
	generation = max(uint64(first), r.Record.Generation)
	return generation, max(least, min(offset(generation), Ceiling-Ceiling/10))
}
