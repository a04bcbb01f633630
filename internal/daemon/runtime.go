package daemon

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"time"
)

// trimInterval is how often an idle command gives its free memory back to the system.
const trimInterval = 30 * time.Second

// trimmer frees memory at each of its ticks. It is stopped while the command is busy.
var trimmer = sync.OnceValue(func() *time.Ticker {
	t := time.NewTicker(trimInterval)
	go func() {
		for range t.C {
			debug.FreeOSMemory()
		}
	}()
	return t
})

// TuneRuntime gives an idle command a small heap and one processor to save memory.
// A failover runs with Go's defaults. Nothing changes if GOGC or GOMAXPROCS is set.
func TuneRuntime(idle bool) {
	switch {
	case os.Getenv("GOGC") != "" || os.Getenv("GOMAXPROCS") != "":
	case idle:
		debug.SetGCPercent(10)
		runtime.GOMAXPROCS(1)
		trimmer().Reset(trimInterval)
	default:
		trimmer().Stop()
		debug.SetGCPercent(100)
		runtime.SetDefaultGOMAXPROCS()
	}
}
