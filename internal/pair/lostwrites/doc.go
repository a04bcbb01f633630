// Package lostwrites lists what a member directory's own history had committed beyond the point at
// which another history overrode it. After a forced claim (P18) the directory of the overridden
// survivor is set aside whole, and an operator wants to know what is in it and nowhere else. `twok
// lost-writes` is its command. A [Listing] prints itself as a table, as JSON or as a script.
//
// # What is lost
//
// The fork is the first index of the directory's log that the other history does not have ([Fork]).
// An entry from there on is
//
//   - committed, if it is not above max(HardState.Commit, consistent_index);
//   - possibly committed otherwise. etcd writes the commit index late, by as many entries as
//     clients were waiting for, and a lone voter commits whatever it has synced. Listing.Alone says
//     whether the member was one.
//
// # Where the fork lies
//
// There are three sources: the arbiter's record, the fork as an operator read it there, and the
// other side's data directory. The other side's log may be longer than this side's log was when
// this side claimed, by entries that were never committed. Therefore this side's own claims count
// too if the other side may never have seen them: because the pair has not been whole since, or
// because the record shows that the other disk was rolled back. So does a term in which this side
// elected itself alone, however it came to be alone. The record's claim end or the other log can
// show that both sides have a claim. If the fork is set too low, the list is too long, and Compare
// shows which keys are the same. If it were set too high, writes would be missing.
//
// # How entries become changes
//
//   - etcd's own code applies what the log has behind consistent_index, to a copy of the database
//     (package replay).
//   - All changes are then read from that copy: exact values, leases, tombstones.
//   - The revision at the fork is known if the fork lies behind consistent_index. Otherwise it is
//     found by laying the log beside the revisions (align.go). Where identical writes make that
//     ambiguous, the older revision counts, and the changes between are marked MayPredateFork.
//   - Where the WAL no longer reaches back to the fork, each entry that is gone is taken to have
//     made a revision. What may predate the fork is marked MayPredateFork.
//   - A forced claim makes the revision jump, and compacts (package bump). Its key says from where.
//     So the directory's own jumps are passed over, and the survivor's bound the fork (bumps.go).
//   - A compacted database has only the last value of each key, and no deleted key. That is enough
//     to bring keys back. Compare finds the deleted ones: the survivor still has them.
//     The entries that may have made the changes that are gone are listed as Unknown.
//
// # Invariants
//
//  1. Nothing in the directory changes, bit for bit, nor does a modification time. No lock is taken
//     and bbolt does not open the database: member.DBFile reads it page by page, and
//     walsurgery.Inspect reads the WAL.
//  2. The last write of each key beyond the fork is listed, whether it was acknowledged or not. So
//     are the writes before it, unless they were compacted. A write from before the fork is listed
//     only as MayPredateFork.
//  3. A damaged directory is an error: of walsurgery for the WAL, member.ErrDatabase for the
//     database. Damage that leaves well-formed pages cannot be noticed.
//  4. The script never overwrites what the cluster wrote since it was compared, because each
//     transaction is guarded by the key's revision. twok's own keys are never replayed.
//
// Memory: some 200 bytes for each revision in the database, and the keys. Values stay on disk.
package lostwrites
