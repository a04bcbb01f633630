package failover

import "fmt"

// UnmarshalText reads what MarshalText writes.
func (p *Phase) UnmarshalText(b []byte) error {
	return parseName(p, numPhases, string(b), "phase")
}

// UnmarshalText reads what MarshalText writes.
func (k *ActionKind) UnmarshalText(b []byte) error {
	return parseName(k, numActions, string(b), "action")
}

// UnmarshalText reads what MarshalText writes.
func (k *EventKind) UnmarshalText(b []byte) error {
	return parseName(k, numEvents, string(b), "event")
}

// UnmarshalText reads what MarshalText writes.
func (r *Reason) UnmarshalText(b []byte) error {
	return parseName(r, numReasons, string(b), "reason")
}

// ReasonNamed returns the reason that a status names. A name of a later release gives a value that
// equals no constant.
func ReasonNamed(name string) Reason { return named(numReasons, name) }

// Known says whether this release has the reason.
func (r Reason) Known() bool { return r < numReasons }

// PhaseNamed is ReasonNamed for the role in a status.
func PhaseNamed(name string) Phase { return named(numPhases, name) }

type enumeration interface {
	~uint8
	fmt.Stringer
}

// named returns the value below count that has the name, or else count.
func named[T enumeration](count T, name string) T {
	var v T
	for v < count && v.String() != name {
		v++
	}
	return v
}

func parseName[T enumeration](v *T, count T, name, what string) error {
	found := named(count, name)
	if found == count {
		return fmt.Errorf("unknown %s %q", what, name)
	}
	*v = found
	return nil
}
