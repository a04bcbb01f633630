package report

import "regexp"

// kinds groups the faults by name, so that a campaign shows whether one kind dominates it. The first
// match counts.
var kinds = []struct {
	name   string
	faults *regexp.Regexp
}{
	{"power loss", regexp.MustCompile(`^power-`)},
	{"slow or lossy member", regexp.MustCompile(`^(sick-|slow-fsync|loss|far)`)},
	{"network partition", regexp.MustCompile(`^(cut-|flap|blip|isolated)`)},
	{"failing arbiter", regexp.MustCompile(`^(arbiter-|store-|front-)`)},
	{"failing or full disk", regexp.MustCompile(`^(disk-|wiped|quota)`)},
	{"killed or frozen process", regexp.MustCompile(`^(site-|etcd-|agent-|both-down|survivor-|crash-loop|chaos)`)},
	{"crash at a failpoint", regexp.MustCompile(`^step-`)},
}

func kindOf(scenario string) string {
	for _, kind := range kinds {
		if kind.faults.MatchString(scenario) {
			return kind.name
		}
	}
	return "other"
}
