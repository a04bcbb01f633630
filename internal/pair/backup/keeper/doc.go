// Package keeper makes the backups of one member, beside its agent: it shares the key, saves and
// expires snapshots, and copies the log while the member is alone.
//
// # Invariants
//
//  1. It is told the member's [Standing], and tells the core nothing. So no failure of a backup
//     changes whether the member is armed, and nothing waits for a backup.
//  2. Only a member that accepts writes under a record that it has read stores anything. It deletes
//     only while that record can be read.
//  3. A snapshot is given up as soon as the standing changes, so that a claim, a rejoin or a call
//     to the arbiter has the link to itself.
//  4. The store's listing decides whether a snapshot is due, so the pair saves each one once.
package keeper
