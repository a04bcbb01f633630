package preflight

import (
	"slices"

	"twok/internal/daemon/check"
)

// Trait says how a check relates to the rest of twok. Code asks for a trait, and never for a name.
type Trait uint32

// The traits. A row has any number of them.
const (
	OfPair             Trait = 1 << iota // fails while a member is out, or the record is gone
	OfRecord                             // refuses if the pair lacks its record
	OfArming                             // passes only for an armed member, or says why it is not
	OfRestarter                          // passes only if something is known to restart etcd
	UsesArbiter                          // refuses without the arbiter's CA or credentials
	RepeatsReason                        // its refusal is the status's reason, up to a minute late
	CoreMeasures                         // the core tests the same, right before it needs it
	WarnsOfNewStart                      // its warning makes the member claim second (P20)
	Urgent                               // its warning can mean two writers
	WarningUnprotects                    // its warning means that the loss of a site stops the writes
	SetByDropIn                          // passes once etcd's unit has twok's drop-in
	RefusedUntilDropIn                   // at most warns once etcd's unit has that drop-in
	SetByExistingState                   // passes once etcd runs with --initial-cluster-state existing
	SetByRestart                         // compares the running etcd with its next start
	SetByMemberUpdate                    // passes once the member list has etcd's peer URLs

	ofFiles        // sees nothing on a disk that has failed, or in a closed data directory
	ofProcess      // needs etcd's process, which is found by its database
	outlastsRejoin // a rejoin does not remove the cause of its refusal
	stopsRejoin    // its refusal prevents a rejoin also where it does not bar
	unarms         // the core does not arm a member that it refuses
)

// Lookup returns the row of a check. JSON and other agents give only names, so every result is
// understood through this. A name of a later release has an empty row.
func Lookup(name string) Check {
	if i := slices.IndexFunc(checks, func(c Check) bool { return c.Name == name }); i >= 0 {
		return checks[i]
	}
	return Check{}
}

// Is says whether the named check has a trait.
func Is(name string, t Trait) bool { return Lookup(name).Is&t != 0 }

// Any says whether a check with this trait is in this state.
func Any(rs []check.Result, t Trait, state check.State) bool {
	return slices.ContainsFunc(rs, func(r check.Result) bool {
		return r.State == state && Is(r.Name, t)
	})
}
