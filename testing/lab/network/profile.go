package network

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Link is what the path from one site to another does to each packet. The zero value does nothing.
type Link struct {
	Delay  time.Duration // one way
	Jitter time.Duration // each packet is up to so much earlier or later, but none overtakes another
	Loss   float64       // the share of packets that are dropped at random
	Rate   int           // in bits a second; zero: no limit
	// Queue is how much a link with a rate holds before it drops packets; zero: usualQueue.
	Queue time.Duration
}

// Profile gives the link from one site to another.
type Profile func(from, to string) Link

const hundredMbit = 100e6

var profiles = map[string]Profile{
	"cities": cities,
	"far":    func(string, string) Link { return Link{Delay: 100 * time.Millisecond, Rate: hundredMbit} },
	"thin":   func(string, string) Link { return Link{Delay: 10 * time.Millisecond, Rate: 4e6} },
	"bloated": func(string, string) Link {
		return Link{Delay: 10 * time.Millisecond, Rate: 20e6, Queue: time.Second}
	},
	"lossy": func(string, string) Link {
		return Link{Delay: 50 * time.Millisecond, Jitter: 10 * time.Millisecond, Loss: 0.02, Rate: hundredMbit}
	},
}

// cities has the sites a and b in two cities, and all others at a third place.
func cities(from, to string) Link {
	var roundTrip time.Duration
	switch a, b := from == "a" || to == "a", from == "b" || to == "b"; {
	case a && b:
		roundTrip = 20 * time.Millisecond
	case a:
		roundTrip = 23 * time.Millisecond
	case b:
		roundTrip = 43 * time.Millisecond
	default:
		return Link{}
	}
	return Link{Delay: roundTrip / 2, Rate: hundredMbit}
}

// ProfileNames lists what ProfileNamed knows.
func ProfileNames() []string { return slices.Sorted(maps.Keys(profiles)) }

// ProfileNamed returns one of the profiles that docs/testing.md describes. The empty name gives nil,
// which means links without delay. A duration, such as 250ms, is the round trip of every link.
func ProfileNamed(name string) (Profile, error) {
	if roundTrip, err := time.ParseDuration(name); err == nil {
		return func(string, string) Link { return Link{Delay: roundTrip / 2, Rate: hundredMbit} }, nil
	}
	p, ok := profiles[name]
	if !ok && name != "" {
		return nil, fmt.Errorf("there is no link profile %q: choose one of %s", name, strings.Join(ProfileNames(), ", "))
	}
	return p, nil
}
