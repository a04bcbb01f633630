package arbiter

// EntryOf returns the entry of History that covers a generation; false if the history has forgotten
// it, skipped it (P17) or never had it.
//
// Deprecated: range over History[:HistoryCount()].
func (r Record) EntryOf(generation uint64) (HistoryEntry, bool) {
	for _, e := range r.History[:r.HistoryCount()] {
		if e.First <= generation && generation <= e.Last {
			return e, true
		}
	}
	return HistoryEntry{}, false
}
