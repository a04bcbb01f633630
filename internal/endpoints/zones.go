package endpoints

import (
	"slices"
	"strings"
)

// adoptionOrder sorts servers into the order in which they adopt zones: witnesses first, then by
// name.
func adoptionOrder(servers []slice) []slice {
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
		all = append(all, s.zone())
		all = append(all, strings.Split(s.Meta.Annotations[zonesAnnotation], ",")...)
	}
	slices.Sort(all)
	// An annotation that somebody has spoiled must not make the API refuse each write.
	return slices.DeleteFunc(slices.Compact(all), func(z string) bool {
		return !zonePattern.MatchString(z)
	})
}

// zoneAssignment says who serves which zone. It depends on the slices alone, so all publishers
// agree.
type zoneAssignment struct {
	ready      []slice
	zones      map[string][]string // by slice
	unassigned []string            // zones for which no ready server has room
}

// assignZones gives each zone to its own ready servers, else to a witness in it, else to the first
// ready server that has room.
func assignZones(zones []string, ready []slice) zoneAssignment {
	assignment := zoneAssignment{ready: adoptionOrder(ready), zones: map[string][]string{}}
	var orphans []string
	for _, z := range zones {
		own := where(assignment.ready, func(s slice) bool { return s.zone() == z && !s.fallback() })
		if len(own) == 0 {
			own = where(assignment.ready, func(s slice) bool { return s.zone() == z })
		}
		if len(own) == 0 {
			orphans = append(orphans, z)
		}
		for _, s := range own {
			assignment.zones[s.Meta.Name] = []string{z}
		}
	}
	for _, s := range assignment.ready {
		n := min(len(orphans), maxHints-len(assignment.zones[s.Meta.Name]))
		assignment.zones[s.Meta.Name] = append(assignment.zones[s.Meta.Name], orphans[:n]...)
		orphans = orphans[n:]
	}
	assignment.unassigned = orphans
	return assignment
}

// hintsOf returns the hints that a ready server should have: its assigned zones, and those of its
// present zones that their new server does not name yet.
func (assignment zoneAssignment) hintsOf(s slice) []string {
	all := slices.Clone(assignment.zones[s.Meta.Name])
	for _, z := range s.hints() {
		adopters := where(assignment.ready, func(o slice) bool {
			return slices.Contains(assignment.zones[o.Meta.Name], z)
		})
		taken := slices.ContainsFunc(adopters, func(o slice) bool {
			return slices.Contains(o.hints(), z)
		})
		if len(adopters) > 0 && !taken && len(all) < maxHints {
			all = append(all, z)
		}
	}
	if len(all) == 0 {
		return []string{noZone}
	}
	return all
}
