package endpoints

import (
	"slices"
	"strings"
)

// inOrder sorts servers into the order in which they adopt zones: witnesses first, then by name.
func inOrder(servers []slice) []slice {
	return slices.SortedFunc(slices.Values(servers), func(a, b slice) int {
		switch {
		case a.fallback() == b.fallback():
			return strings.Compare(a.Meta.Name, b.Meta.Name)
		case a.fallback():
			return -1
		}
		return 1
	})
}

// zonesOf lists the zones that any of the servers is in or names, ready or not.
func zonesOf(servers []slice) []string {
	var all []string
	for _, s := range servers {
		all = append(append(all, s.zone()), strings.Split(s.Meta.Annotations[zonesNote], ",")...)
	}
	slices.Sort(all)
	// An annotation that somebody has spoiled must not make the API refuse each write.
	return slices.DeleteFunc(slices.Compact(all), func(z string) bool {
		return !zonePattern.MatchString(z)
	})
}

// shares says who serves which zone. It depends on the slices alone, so all publishers agree.
type shares struct {
	ready  []slice
	zones  map[string][]string // by slice
	nobody []string            // zones for which no ready server has room
}

// share gives each zone to its own ready servers, else to a witness in it, else to the first ready
// server that has room.
func share(zones []string, ready []slice) shares {
	sh := shares{ready: inOrder(ready), zones: map[string][]string{}}
	var orphans []string
	for _, z := range zones {
		own := where(sh.ready, func(s slice) bool { return s.zone() == z && !s.fallback() })
		if len(own) == 0 {
			own = where(sh.ready, func(s slice) bool { return s.zone() == z })
		}
		if len(own) == 0 {
			orphans = append(orphans, z)
		}
		for _, s := range own {
			sh.zones[s.Meta.Name] = []string{z}
		}
	}
	for _, s := range sh.ready {
		n := min(len(orphans), maxHints-len(sh.zones[s.Meta.Name]))
		sh.zones[s.Meta.Name], orphans = append(sh.zones[s.Meta.Name], orphans[:n]...), orphans[n:]
	}
	sh.nobody = orphans
	return sh
}

// hintsOf returns the hints that a ready server should have: its share, and those of its present
// zones that their new server does not name yet.
func (sh shares) hintsOf(s slice) []string {
	all := slices.Clone(sh.zones[s.Meta.Name])
	for _, z := range s.hints() {
		heirs := where(sh.ready, func(o slice) bool { return slices.Contains(sh.zones[o.Meta.Name], z) })
		taken := slices.ContainsFunc(heirs, func(o slice) bool { return slices.Contains(o.hints(), z) })
		if len(heirs) > 0 && !taken && len(all) < maxHints {
			all = append(all, z)
		}
	}
	if len(all) == 0 {
		return []string{noZone}
	}
	return all
}
