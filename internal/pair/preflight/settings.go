package preflight

import (
	"slices"
	"strings"

	"twok/internal/daemon/check"
)

// checkSettings bars nobody, because the checks of etcd's ports show what a missing setting
// prevents.
func checkSettings(f *Facts) check.Result {
	s := f.Settings
	var seen, remedies []string
	for _, p := range slices.Concat(s.Inherited.Problems, s.Warnings) {
		seen = append(seen, p.What)
		remedies = append(remedies, p.Remedy)
	}
	switch {
	case len(s.Inherited.Problems) > 0:
		return refuseWithoutBarring(strings.Join(remedies, "; "), "%s", strings.Join(seen, "; "))
	case len(s.Warnings) > 0:
		return warn(strings.Join(remedies, "; "), "%s", strings.Join(seen, "; "))
	case len(s.Inherited.Taken) == 0:
		return ok("nothing had to be taken from etcd")
	}
	for _, t := range s.Inherited.Taken {
		seen = append(seen, t.String())
	}
	return ok("taken from etcd: %s", strings.Join(seen, "; "))
}

// SettingsResult is the result of the check "settings" alone, which needs no etcd.
func SettingsResult(s AgentSettings) check.Result {
	r := checkSettings(&Facts{Settings: s})
	r.Name = "settings"
	return r
}
