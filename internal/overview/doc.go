// Package overview looks at a pair from outside, from any machine: at its members, at their agents
// and at the record, as far as each of them answers.
//
// Invariants:
//
//  1. It only reads. It needs no leader, no agent and no arbiter: what did not answer is in the
//     result, with its error.
//  2. A pair is called protected only if both agents say so themselves, or if one member is alone
//     because somebody drained the other one.
package overview
