package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"time"
)

// trimEach is how often a resting agent gives its free memory back to the system.
const trimEach = 30 * time.Second

// trimmer frees memory at each of its ticks. It is stopped while the agent does not rest.
var trimmer = sync.OnceValue(func() *time.Ticker {
	t := time.NewTicker(trimEach)
	go func() {
		for range t.C {
			debug.FreeOSMemory()
		}
	}()
	return t
})

// tuneRuntime gives a resting agent a small heap and one processor to save memory.
// A failover runs with Go's defaults. Nothing changes if GOGC or GOMAXPROCS is set.
func tuneRuntime(resting bool) {
	switch {
	case os.Getenv("GOGC") != "" || os.Getenv("GOMAXPROCS") != "":
	case resting:
		debug.SetGCPercent(10)
		runtime.GOMAXPROCS(1)
		trimmer().Reset(trimEach)
	default:
		trimmer().Stop()
		debug.SetGCPercent(100)
		runtime.SetDefaultGOMAXPROCS()
	}
}
