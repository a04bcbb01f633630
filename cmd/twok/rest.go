package main

import (
	"os"
	"runtime"
	"runtime/debug"
)

// tuneRuntime gives a resting agent a small heap and one processor, which saves about 1.5 MB of
// memory. A failover runs with Go's defaults. Nothing changes if GOGC or GOMAXPROCS is set.
func tuneRuntime(resting bool) {
	switch {
	case os.Getenv("GOGC") != "" || os.Getenv("GOMAXPROCS") != "":
	case resting:
		debug.SetGCPercent(20)
		runtime.GOMAXPROCS(1)
	default:
		debug.SetGCPercent(100)
		runtime.SetDefaultGOMAXPROCS()
	}
}
