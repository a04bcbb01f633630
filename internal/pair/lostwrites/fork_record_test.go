package lostwrites

import (
	"testing"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// A survivor has purged its token's entry. Its claim shows where that term ended, also if etcd has
// stepped down before it.
func TestEndOfTheTokensTermInAPurgedLog(t *testing.T) {
	var d dir
	d.token = failover.Token{Present: true, RecordID: "rec", Generation: 1, Term: 5}
	d.summary.MemberID, d.summary.First.Index = 1, 900
	for term, want := range map[uint64]uint64{5: 100, 6: 100, 7: 0} {
		data := failover.Data{Member: 1, Term: term, Last: arbiter.Position{Index: 100, Term: 5}}
		rec := failover.Claim(failover.Create("rec", 7, failover.Stamp{}), data, "", failover.Stamp{})
		if got := d.lastOfTokenTerm(rec); got != want {
			t.Errorf("a claim from term %d: %d, want %d", term, got, want)
		}
	}
}
