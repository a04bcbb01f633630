package past

import (
	"slices"

	"twok/testing/lab"
)

// roster is who is in the cluster after some steps.
type roster struct {
	voters  []string // sorted
	learner string   // empty: there is none
	agents  bool     // they run
	bound   bool     // they have run, so a record names a and b
}

func newRoster(founders []string) roster {
	return roster{voters: slices.Sorted(slices.Values(founders))}
}

func (r roster) members() []string {
	if r.learner == "" {
		return slices.Clone(r.voters)
	}
	return append(slices.Clone(r.voters), r.learner)
}

func (r roster) has(site string) bool { return slices.Contains(r.members(), site) }

func (r roster) isPair() bool { return r.learner == "" && slices.Equal(r.voters, lab.Sites[:]) }

func isOfPair(site string) bool { return slices.Contains(lab.Sites[:], site) }

// after returns the roster that a step leaves.
func (r roster) after(s Step) roster {
	switch s.Kind {
	case AddLearner:
		r.learner = s.Site
	case AddVoter, Promote:
		r.voters = slices.Sorted(slices.Values(append(slices.Clone(r.voters), s.Site)))
	case Remove:
		r.voters = without(r.voters, s.Site)
	case InstallAgents:
		r.agents = true
		r.bound = true
	case RemoveAgents:
		r.agents = false
	}
	if r.learner == s.Site && (s.Kind == Promote || s.Kind == Remove) {
		r.learner = ""
	}
	return r
}

func without(sites []string, site string) []string {
	return slices.DeleteFunc(slices.Clone(sites), func(s string) bool { return s == site })
}
