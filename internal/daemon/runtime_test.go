package daemon

import (
	"runtime"
	"runtime/debug"
	"testing"
)

// Work brings Go's defaults back, and an operator's settings are left alone.
func TestTuneRuntime(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	for _, c := range []struct {
		gogc, gomaxprocs string
		idle             bool
		percent, procs   int
	}{
		{"", "", true, 10, 1},
		{"", "", false, 100, all},
		{"100", "", true, 100, all},
		{"", "2", true, 100, all},
	} {
		t.Setenv("GOGC", c.gogc)
		t.Setenv("GOMAXPROCS", c.gomaxprocs)
		TuneRuntime(c.idle)
		percent, procs := debug.SetGCPercent(c.percent), runtime.GOMAXPROCS(0)
		if percent != c.percent || procs != c.procs {
			t.Errorf("%+v: GOGC %d, GOMAXPROCS %d", c, percent, procs)
		}
	}
}
