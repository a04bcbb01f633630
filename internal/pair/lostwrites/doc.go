// Package lostwrites lists what a member directory's own history had committed beyond the point at
// which another history overrode it. After a forced claim (P18) the directory of the overridden
// survivor is set aside whole, and an operator wants to know what is in it and nowhere else. `twok
// lost-writes` is its command. A [Listing] prints itself as a table, as JSON or as a script.
//
// # What is lost
//
// The fork is the first entry of the directory's log that the other history does not have. An entry
// from there on is
//
//   - committed, if it is not above max(HardState.Commit, consistent_index);
//   - possibly committed otherwise. etcd writes the commit index late, by as many entries as
//     clients were waiting for, and a lone voter commits whatever it has synced. Listing.Alone says
//     whether the member was one.
//
// # Where the fork lies
//
// The evidence gives a lowest and a highest fork ([Fork]). Without any, they are the beginning and
// the end of the history. Each write between them is marked MayPredateFork.
//
// The highest fork is the first entry that the other history certainly lacks, because it then lacks
// all later ones. That is an entry
//
//   - that differs from a committed entry of the other log;
//   - at the fork of a claim from which the other history descends, and which this log lacks;
//   - that removes the member of such a claim, or is of a later term than the end of its log;
//   - whose revision the endpoints have with other contents, have not reached, or have jumped over.
//
// The lowest fork follows the last entry that both certainly have, because they then share all
// earlier ones. That is an entry
//
//   - up to which both logs are equal, if they have a request in common, with its unique ID;
//   - of the token's term, up to where the newest claimer's log ended in that term. Two voters
//     wrote the token, so one leader wrote both logs. A claimer that was alone once may have
//     reused the term after a rollback, so it vouches only for the log up to that time.
//
// A forced claim that has applied a copy of this log has noted its end, which is then the fork
// (copied.go). Without the other history's keys, a member that made backups has no highest fork.
//
// The record's bounds assume that it knows the claims since the token, that a single claim which no
// token has followed was appended, and that both logs count from the same first entry. A restored
// snapshot counts anew, so a claim that forks below the token's entry gives no bound. If the
// endpoints contradict a bound all the same, only their own evidence counts.
//
// # How entries become changes
//
//   - etcd's own code applies what the log has behind consistent_index, to a copy of the database
//     (package replay).
//   - All changes are then read from that copy: exact values, leases, tombstones.
//   - The revision at a bound is known if the bound lies behind consistent_index. Otherwise it is
//     found by laying the log beside the revisions (align.go). Where identical writes make that
//     ambiguous, the bounds move apart.
//   - Where the WAL no longer reaches back, each entry that is gone may or may not have made a
//     revision.
//   - A forced claim makes the revision jump, and compacts (package bump). Its key says from where,
//     so the directory's own jumps are passed over (bumps.go).
//   - A compacted database has only the last value of each key, and no deleted key. That is enough
//     to bring keys back. Compare finds the deleted ones: the survivor still has them.
//     The entries that may have made the changes that are gone are listed as Unknown.
//
// # Invariants
//
//  1. Nothing in the directory changes, bit for bit, nor does a modification time. No lock is taken
//     and bbolt does not open the database: member.DBFile reads it page by page, and
//     walsurgery.Inspect reads the WAL.
//  2. The last write of each key beyond the fork is listed, whether it was acknowledged or not,
//     unless the endpoints have that very write. So are the writes before it, unless they were
//     compacted. A write from before the fork is listed only as MayPredateFork.
//  3. A damaged directory is an error: of walsurgery for the WAL, member.ErrDatabase for the
//     database. Damage that leaves well-formed pages cannot be noticed.
//  4. The script never overwrites what the cluster wrote since it was compared, because each
//     transaction is guarded by the key's revision. twok's own keys are never replayed, and a key
//     that has a lease or may predate the fork only on request.
//  5. The script replays a transaction whole or not at all (plan.go).
//  6. Only the script's operations have values, unless Listing.ShowValues is set.
//
// Memory: some 200 bytes for each revision in the database, and the keys. Values stay on disk.
package lostwrites
