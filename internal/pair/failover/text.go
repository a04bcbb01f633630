package failover

import "fmt"

// UnmarshalText reads what MarshalText writes.
func (p *Phase) UnmarshalText(b []byte) error {
	return parseName(p, phaseNames[:], string(b), "phase")
}

// UnmarshalText reads what MarshalText writes.
func (k *ActionKind) UnmarshalText(b []byte) error {
	return parseName(k, actionNames[:], string(b), "action")
}

// UnmarshalText reads what MarshalText writes.
func (k *EventKind) UnmarshalText(b []byte) error {
	return parseName(k, eventNames[:], string(b), "event")
}

// UnmarshalText reads what MarshalText writes.
func (r *Reason) UnmarshalText(b []byte) error {
	named := ReasonNamed(string(b))
	if !named.Known() {
		return fmt.Errorf("unknown reason %q", b)
	}
	*r = named
	return nil
}

// ReasonNamed returns the reason that a status names. A name of a later release gives a value that
// equals no constant.
func ReasonNamed(name string) Reason {
	r := None
	for r < numReasons && reasonText[r].name != name {
		r++
	}
	return r
}

// Known says whether this release has the reason.
func (r Reason) Known() bool { return r < numReasons }

// PhaseNamed is ReasonNamed for the role in a status.
func PhaseNamed(name string) Phase {
	p := Starting
	for p < numPhases && phaseNames[p] != name {
		p++
	}
	return p
}

func parseName[T ~uint8](v *T, names []string, name, what string) error {
	for i, n := range names {
		if n == name {
			*v = T(i)
			return nil
		}
	}
	return fmt.Errorf("unknown %s %q", what, name)
}
