// Package status is `twok status`. It polls a pair from outside, from any machine: its members,
// their agents and the record, as far as each of them answers. [Poll] asks, [Pair.Evaluate] says
// what the answers mean, and [Pair.WriteTable] or [Pair.WriteJSON] prints that.
//
// Three or more voters without agents are evaluated as a [Cluster]: who leads, and who has no
// leader.
//
// Invariants, of a pair:
//
//  1. It only reads. It needs no leader, no agent and no arbiter: what did not answer is in the
//     result, with its error. It asks members and agents through no proxy.
//  2. A pair is called protected only if it takes writes, no etcd reports an alarm or an error, and
//     both agents say so themselves. A pair with a drained member is not protected, although the
//     command exits with 0.
//  3. Silence proves nothing. "Nothing takes writes" needs an answer of a member that every write
//     needs. What cannot be seen is said to be so, with the remedy.
//  4. A forced claim is mentioned only if the survivor shows no sign of life.
//  5. No takeover is promised while the arbiter was asked and could not be read.
//  6. An agent's report in etcd counts only in place of its health port, and only if it was read
//     with a quorum.
package status
