// Package bump raises the revision at a forced claim, and marks all older ones as compacted (P18).
//
// The overridden history has handed out revisions that the forced member never reached. Without the
// bump, a client that resumes its watch there gets no error and misses the next writes. With it the
// client gets ErrCompacted, and lists again.
//
// # How it comes into force
//
// The bump is a Raft snapshot at the end of the append, and takes the way of one that etcd receives
// from a leader:
//
//  1. [Prepare] applies the rest of the log and the append to a copy of the database, bumps that
//     copy, and writes it as member/snap/<index>.snap.db, with its .snap file. etcd ignores both.
//     With a [Recovery], a newer database takes the place of that copy and of the log's requests.
//  2. The append with the snapshot's record (walsurgery.WithSnapshot) enters the WAL in one step.
//  3. [Settle] renames the copy over the database. If it does not get that far, etcd does the same
//     at its start, because its database is behind the snapshot.
//
// # Invariants
//
//  1. At every instant an etcd that starts finds the old history unchanged, or the forced one with
//     the bump. An etcd that has the replaced database open cannot start.
//  2. The log is applied before the bump, so each of its requests has the outcome and the revision
//     that its client saw.
//  3. No member is sent the entries before the snapshot, from which it would compute other
//     revisions. It gets the database.
//  4. The new revision lies above that of every history of a lower generation of the record, unless
//     that history has taken [Stride] more writes for each generation in between (a hundredth of
//     that from generation 5,000 on), or has come near [Ceiling].
//  5. The database is an ordinary one of etcd. It has one more key, [Key], at the new revision.
package bump
