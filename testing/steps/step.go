package steps

import (
	"slices"
)

// Tier is the target of make that runs a step.
type Tier string

// The tiers. The gate includes Test. CheckAll includes Nightly, of which one step is the gate.
const (
	Test     Tier = "test"
	Gate     Tier = "gate"
	Nightly  Tier = "nightly"
	CheckAll Tier = "check-all"
)

func (t Tier) includes(other Tier) bool {
	return t == other || t == Gate && other == Test || t == CheckAll && other == Nightly
}

// Load says how much of the machine a step needs.
type Load int

// The loads.
const (
	// Heavy is for a step that has the machine to itself, because etcd misses its timeouts on a
	// saturated one.
	Heavy Load = iota
	// Light is for a step that mostly waits for its servers. Two of them run at a time.
	Light
	// Idle is for a step that only computes. It runs beside all others, whenever a processor has
	// nothing else to do.
	Idle
)

// Step is one row of the list.
type Step struct {
	Target string
	Tier   Tier
	Needs  []Need
	Reads  Scope
	Load   Load
	// Make has the arguments of make, and Run the commands of bash that follow it. A step with
	// neither is the target of its name.
	Make string
	Run  []string
	// Parts divide a step that takes hours, so that an interruption costs only one of them. Each
	// takes the place of {part} in Make and Run.
	Parts []string

	part  string
	flags string // for each go test of Run
}

// Name is the target, followed by the part if there is one.
func (s Step) Name() string {
	if s.part == "" {
		return s.Target
	}
	return s.Target + "/" + s.part
}

// Divide returns the steps with one for each part.
func Divide(list []Step) (all []Step) {
	for _, s := range list {
		if len(s.Parts) == 0 {
			all = append(all, s)
		}
		for _, part := range s.Parts {
			s.part = part
			all = append(all, s)
		}
	}
	return all
}

// Select returns the named steps of any tier, or without names those of this tier. A name that is
// not in the list is taken for another target of make. Each go test of the steps gets flags.
func Select(list []Step, tier Tier, names []string, flags string) (selected []Step) {
	all := Divide(list)
	for i := range all {
		all[i].flags = flags
	}
	if len(names) == 0 {
		return slices.DeleteFunc(all, func(s Step) bool { return !tier.includes(s.Tier) })
	}
	for _, name := range names {
		other := func(s Step) bool { return s.Target != name && s.Name() != name }
		found := slices.DeleteFunc(slices.Clone(all), other)
		if len(found) == 0 {
			found = []Step{{Target: name}}
		}
		selected = append(selected, found...)
	}
	return selected
}
