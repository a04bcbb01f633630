package main

import (
	"os"
	"runtime"
	"runtime/debug"
)

// tuneRuntime gives a resting agent a small heap and one processor, which saves a quarter of its
// memory. A failover runs with Go's defaults. An operator who sets GOGC or GOMAXPROCS decides.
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
