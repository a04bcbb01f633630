package sim

import (
	"fmt"
	"testing"
)

// A member leads with outdated voters beside a survivor, which A3 excludes. Whenever it has
// acknowledged a write that the survivor lacks, its rejoin reports that and keeps the data (P36).
func TestLostWritesAreReported(t *testing.T) {
	const stale = "pending 300 0:broken 60:stale,0,1 60:hang,0,20 60:term,0 "
	for _, story := range []string{
		stale + "70:hang,0,150 %[1]d:cut %[1]d:hasty,0 %[1]d:term,0",
		stale + "70:hang,0,150 %[1]d:hasty,0 %[1]d:term,0 100:cut",
		stale + "70:hang,0,150 %[1]d:cut %[1]d:hasty,0 %[1]d:term,0 %[2]d:crash,0",
		stale + "70:hang,0,150 70:leave,0 %[1]d:hasty,0 %[1]d:cut %[1]d:term,0 250:undrain",
	} {
		losses := 0
		for i, seed := range calmSeeds(24, false) {
			losses += tell(t, seed, fmt.Sprintf(story, 72+i, 100+2*i)).tally.Losses
		}
		if losses == 0 {
			t.Errorf("%s: no write was lost, so this showed nothing", story)
		}
	}
}
