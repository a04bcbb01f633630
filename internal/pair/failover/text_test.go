package failover

import "testing"

// A status may come from an agent of a later release, with names that this one does not have.
func TestNamesInAStatus(t *testing.T) {
	for _, p := range Phases() {
		same(t, p.String(), PhaseNamed(p.String()), p)
	}
	same(t, "a later phase", PhaseNamed("hovering").String(), "unknown")
	for _, r := range append(Reasons(), None) {
		same(t, r.String(), ReasonNamed(r.String()), r)
		same(t, r.String()+" is known", r.Known(), true)
	}
	same(t, "a later reason is known", ReasonNamed("hovering").Known(), false)
}
