// Package logcopy keeps a second copy of what a lone member writes (P39).
//
// A [Sender] stores the member's applied Raft entries as segments. [ForMember] and [ForSnapshot]
// choose from a listing what continues some data, and [Recover] makes a database of that.
//
// # Format
//
// The plain text of a segment has, for each entry, its term and the length of its request as
// varints, and then the request. A membership change is an entry without a request. The object's
// name has the entry before the first one and the last one, so segments form a chain, and neither
// a repeated upload nor another history can get into it.
//
// # Invariants
//
//  1. What is recovered is the source's database as it was at a checkpoint, that is after an entry
//     whose revision the source has read from its own database.
//  2. A chain begins at the pair token's entry, which both members have, or at a stored snapshot.
//     So a gap before the newest object is damage, and an error.
//  3. No chain crosses a forced claim, whose bump is not in the log.
//  4. The sender only reads etcd's files, so no write waits for it.
package logcopy
