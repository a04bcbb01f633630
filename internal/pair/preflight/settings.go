package preflight

import (
	"slices"
	"strings"

	"twok/internal/daemon/check"
)

// settings bars nobody, because the checks of etcd's ports show what a missing setting prevents.
func settings(f *Facts) check.Result {
	s := f.Settings
	var seen, remedies []string
	for _, p := range slices.Concat(s.Inherited.Problems, s.Doubts) {
		seen, remedies = append(seen, p.What), append(remedies, p.Remedy)
	}
	switch {
	case len(s.Inherited.Problems) > 0:
		return advise(strings.Join(remedies, "; "), "%s", strings.Join(seen, "; "))
	case len(s.Doubts) > 0:
		return warn(strings.Join(remedies, "; "), "%s", strings.Join(seen, "; "))
	case len(s.Inherited.Taken) == 0:
		return ok("nothing had to be taken from etcd")
	}
	for _, t := range s.Inherited.Taken {
		seen = append(seen, t.String())
	}
	return ok("taken from etcd: %s", strings.Join(seen, "; "))
}

// OfSettings is the result of the check "settings" alone, which needs no etcd.
func OfSettings(s Settings) check.Result {
	r := settings(&Facts{Settings: s})
	r.Name = "settings"
	return r
}
