// Package preference decides when the leader of a pair gives the leadership to the member with the
// higher weight (P32). The leader's site survives a network partition, so this chooses that site.
//
//	state, transfer = preference.Step(state, observation)
//
// It has no clock, file or network. A transfer is an ordinary election, so no rule of safety
// depends on it.
//
// Invariants:
//
//  1. Only the leader's agent decides, so two agents never work against each other.
//  2. Two transfers are at least ReturnAfter apart, whatever the weights do.
package preference
