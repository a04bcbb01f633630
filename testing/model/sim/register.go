package sim

import (
	"strconv"

	"twok/arbiter"
)

// register is the arbiter: a record under a compare-and-swap. Each one has passed the real codec's
// Encode, which reads it back. Requests can be on their way for long (late).
type register struct {
	rec     arbiter.Record
	earlier [pastVersions]arbiter.Record // the ones before it, newest first
	ver     int
	late    []lateSwap
	onSwap  func(*arbiter.Record)     // of every swap that was applied
	any     bool                      // Off.Swap
	forks   map[arbiter.Position]bool // where forced claims that were ever in the record begin
}

// pastVersions is how far back a front's reads can be.
const pastVersions = 3

type lateSwap struct {
	due  int
	prev arbiter.Version
	next arbiter.Record
}

func (g *register) version() arbiter.Version {
	if g.ver == 0 {
		return arbiter.Absent
	}
	return versionAt(g.ver)
}

func versionAt(n int) arbiter.Version { return arbiter.At(strconv.Itoa(n)) }

func (g *register) swap(prev arbiter.Version, next arbiter.Record) bool {
	if g.version() != prev && !g.any {
		return false
	}
	copy(g.earlier[1:], g.earlier[:])
	g.earlier[0] = g.rec
	g.rec = next
	g.ver++
	if g.rec.Forced && g.rec.Fork.Index != 0 && g.forks != nil {
		g.forks[g.rec.Fork] = true
	}
	if g.onSwap != nil {
		g.onSwap(&g.rec)
	}
	return true
}

// deliver applies the late swaps that are due, in the order of their due times.
func (g *register) deliver(now int) {
	for i := 0; i < len(g.late); {
		if l := g.late[i]; l.due <= now {
			g.swap(l.prev, l.next)
			g.late = append(g.late[:i], g.late[i+1:]...)
			continue
		}
		i++
	}
}
