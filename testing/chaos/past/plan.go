package past

import (
	"fmt"
	"strings"
)

// FurtherSites are where the members live that are not of the final pair.
var FurtherSites = []string{"c", "d"}

// Kind is what a step does.
type Kind string

// The kinds of step.
const (
	AddVoter      Kind = "add the voter"
	AddLearner    Kind = "add the learner"
	Promote       Kind = "promote"
	Remove        Kind = "remove"
	Lead          Kind = "move the leadership to"
	Restart       Kind = "restart"
	Upgrade       Kind = "upgrade"
	Write         Kind = "write"
	InstallAgents Kind = "install the agents"
	RemoveAgents  Kind = "remove the agents"
	// ExpectStale changes nothing. It proves that a fixed plan has had its effect.
	ExpectStale Kind = "find a snapshot with too few voters at"
)

// Step is one thing that an operator or the clients do.
type Step struct {
	Kind Kind
	Site string
	// Minor is the release line of an Upgrade.
	Minor string
	// Kill ends etcd by SIGKILL instead of SIGTERM, in a Restart or an Upgrade.
	Kill bool
	// SnapshotCount is the member's --snapshot-count from this Restart or Upgrade on. Zero
	// keeps it.
	SnapshotCount int
	// Keys is how many keys a Write puts, and Size the length of each value.
	Keys, Size int
}

func (s Step) String() string {
	text := strings.TrimSpace(fmt.Sprint(s.Kind, " ", s.Site))
	if s.Kind == Write {
		text += fmt.Sprintf(" %d keys of %d bytes", s.Keys, s.Size)
	}
	if s.Minor != "" {
		text += " to " + s.Minor
	}
	if s.Kill {
		text += " by SIGKILL"
	}
	if s.SnapshotCount != 0 {
		text += fmt.Sprint(" with --snapshot-count ", s.SnapshotCount)
	}
	return text
}

// Plan is a cluster's life.
type Plan struct {
	Founders []string // the sites of the first members
	Minor    string   // their release line
	// SnapshotCount is the --snapshot-count that each member begins with. Zero is etcd's default.
	SnapshotCount int
	Steps         []Step
}

// founding describes the plan's beginning, as Step.String does a step.
func (p Plan) founding() string {
	text := fmt.Sprintf("found the cluster of %s on %s", strings.Join(p.Founders, ", "), p.Minor)
	if p.SnapshotCount != 0 {
		text += fmt.Sprint(" with --snapshot-count ", p.SnapshotCount)
	}
	return text
}

// ballast is more than the megabyte of entries that etcd applies at once when it replays its log.
var ballast = Step{Kind: Write, Keys: 4, Size: 400_000}

// Grown is a life after which the Raft of a has no other voter than a, unless the agent repairs
// that. At its second start, 3.6 takes a snapshot in the ballast, with the voters of that time and
// the member list of three. b is a learner there, so it gets every entry, and all looks well.
func Grown() Plan {
	return Plan{Founders: []string{"a"}, Minor: "3.5", Steps: []Step{
		{Kind: AddLearner, Site: "b"},
		ballast,
		{Kind: Promote, Site: "b"},
		{Kind: AddLearner, Site: "c"},
		{Kind: Promote, Site: "c"},
		{Kind: Upgrade, Site: "c", Minor: "3.6"},
		{Kind: Upgrade, Site: "b", Minor: "3.6"},
		{Kind: Upgrade, Site: "a", Minor: "3.6"},
		{Kind: Restart, Site: "a"},
		{Kind: ExpectStale, Site: "a"},
		{Kind: Remove, Site: "c"},
		{Kind: InstallAgents},
		{Kind: Restart, Site: "a", Kill: true},
	}}
}
