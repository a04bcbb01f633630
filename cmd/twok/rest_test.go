package main

import (
	"runtime"
	"runtime/debug"
	"testing"
)

// The end of a rest brings Go's defaults back, and an operator's settings are left alone.
//
// Rules: none (what an agent costs).
func TestTuneRuntime(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	for _, c := range []struct {
		gogc, gomaxprocs string
		resting          bool
		percent, procs   int
	}{
		{"", "", true, 10, 1},
		{"", "", false, 100, all},
		{"100", "", true, 100, all},
		{"", "2", true, 100, all},
	} {
		t.Setenv("GOGC", c.gogc)
		t.Setenv("GOMAXPROCS", c.gomaxprocs)
		tuneRuntime(c.resting)
		percent, procs := debug.SetGCPercent(c.percent), runtime.GOMAXPROCS(0)
		if percent != c.percent || procs != c.procs {
			t.Errorf("%+v: GOGC %d, GOMAXPROCS %d", c, percent, procs)
		}
	}
}
