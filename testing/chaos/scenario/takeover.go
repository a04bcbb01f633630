package scenario

import (
	"cmp"

	"twok/testing/chaos/fault"
)

// Mixed gives the first site --takeover live, and the second one restart.
const Mixed = "mixed"

// Takeovers are the values of Config.Takeover.
var Takeovers = []string{fault.Restart, fault.Live, Mixed}

// takeover is the way that a cell is played in a run.
func (c Cell) takeover(cfg Config) string {
	return cmp.Or(c.Fault.Needs.Takeover, cfg.Takeover, fault.Restart)
}

// takeoverAt is the setting of the site with this index.
func takeoverAt(way string, site int) string {
	if way == Mixed {
		return []string{fault.Live, fault.Restart}[site]
	}
	return way
}
