package steps

import (
	"fmt"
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

// Step is one row of the list.
type Step struct {
	Target string
	Tier   Tier
	Needs  []Need
	Reads  Scope
	// Idle is for a step that only computes. It runs beside the others, which mostly wait for their
	// servers, whenever a processor has nothing else to do.
	Idle bool
	// Parts divide a target that takes hours, so that an interruption costs only one of them.
	// PartSetting is the argument of make that selects a part, with %s for its name.
	Parts       []string
	PartSetting string

	part string
}

// Name is the target, followed by the part if there is one.
func (s Step) Name() string {
	if s.part == "" {
		return s.Target
	}
	return s.Target + "/" + s.part
}

func (s Step) makeArguments() []string {
	args := []string{"--no-print-directory", "--always-make", s.Target}
	if s.part != "" {
		args = append(args, fmt.Sprintf(s.PartSetting, s.part))
	}
	return args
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
// not in the list is taken for another target of make.
func Select(list []Step, tier Tier, names []string) (selected []Step) {
	all := Divide(list)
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
