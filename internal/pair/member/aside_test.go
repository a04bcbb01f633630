package member

import "testing"

func TestSpoiledLabels(t *testing.T) {
	for label, want := range map[string]bool{
		"data-unreadable-g4": true, "founded-anew": true, "twok-too-old-g12": true,
		"wal-unreadable-g4": true, "database-unreadable": true, "data-insane-g2": true,
		"unknown-conf-change-g2": true,
		"overridden-g5":          false, "token-generation-g5": false, "token-bad-g3": false,
	} {
		if got := isSpoiled(label); got != want {
			t.Errorf("%s: got %t, want %t", label, got, want)
		}
	}
}
