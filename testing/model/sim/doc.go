// Package sim runs two agents on the real raft library, deterministically.
//
// What is real: go.etcd.io/raft/v3 (RawNode and MemoryStorage, configured as
// etcd's raftConfig does), internal/pair/failover (Step, Eligible, KeepLog, FoldConfs), internal/pair/raftconf, the record's codec,
// and a linearizability checker. What is modelled: the etcd server around raft, after its source
// (etcdserver/raft.go, server.go, bootstrap.go), the shell around the core, after internal/pair/agent, the
// network, disks, clocks, processes and the arbiter.
//
// # The model of etcd
//
//   - A Ready is worked off in etcd's order: hand to apply; the leader sends; snapshot record, sync; entries,
//     then HardState, synced only if entries, term or vote are new (wal.Save); memory storage; a follower sends, after the
//     configuration changes in it were applied; Advance. Raft steps messages meanwhile. A crash can come between any two.
//   - The WAL is a sequence of records; a crash keeps a prefix of those not yet synced.
//   - Apply runs beside it and can lag. The database is committed in batches; consistent_index, members and
//     token travel in one. Restarts replay from the WAL's newest valid snapshot, as 3.7 does or as 3.6 does.
//   - Both etcds of a run are 3.6, or both are 3.7. A snapshot that 3.6 takes in its replay has Raft's configuration of its
//     index and the database's member list, and the next start loads both (voters.go). That start waits for the agent's repair.
//     After an upgrade the log shows that such a snapshot may come, and no start waits for an agent that is away (upgrade.go).
//     A schedule may also have one come without a cause. If the agent is then away and has vouched for its Raft, the start waits.
//   - A start may take long to apply the log (slowstart.go). The command may have --force-new-cluster (unsafe.go).
//   - A loser's data may be damaged so that etcd exits on them as a learner (rehearse.go).
//   - Log compaction, merged snapshots with the database in them, learners, publication before the client port opens, the end of a
//     process that learns that it was removed.
//   - A message may be lost, late, reordered, or come twice, but for proposals, which no transport of etcd repeats.
//   - The messages of a live append are the agent's own (live.go). They may be late, and arrive again at any time, also at a later etcd.
//
// # The model of the agent's surroundings
//
//   - A front before the store, at one site or at both, swallows swaps with success, or serves a record that is up to three versions old (front.go).
//   - An agent may be of a release that writes no note and repairs nothing (notes.go).
//   - A member may be slow or impaired, and a link lossy (sick.go).
//   - The pair moves to another store while the old one works, or an order makes a lost record anew (move.go).
//   - Weights come from reports that outlast their agents (weight.go).
//
// # What is checked
//
//  1. Committed histories are prefixes of one another: every entry that any member applies is compared with what was applied at
//     that index before. Hence no acknowledged write is lost.
//  2. One writer: no leader commits after another site's leader of a later term has committed.
//  3. Reads and writes of clients are linearizable, unknown outcomes included.
//  4. Raft never panics, etcd can start on what it finds, records decode.
//  5. With forced claims (P18) 1 to 3 hold in each history: a forced append begins a new one, of which the log before it is a part
//     (history.go). Over all of them: no two entries of any two logs share index and term; each began with its own claim in the record; no
//     unforced claim and no token of the record's generation comes out of one that was given up; nothing is given up that a pair acknowledged that was
//     whole under the order; an overridden survivor stops answering soon after its agent has read the record, and does not return
//     with its log. What other histories acknowledged is counted.
//  6. When the faults end the pair becomes whole within a bound, its key spaces and member lists are equal; or it ends in a state
//     of testdata/refusals, which names why only an operator can go on.
//  7. An agent that is blind or barred stops etcd for no claim; one that is armed takes over in time when the other
//     site is lost, and the other member returns (armed.go). That holds from the first tick at which both are armed (rehearse.go).
//  8. A member in a crash loop is lost. Another cluster at a member's address keeps nobody from taking over once it has
//     ended. After a change of address the member list has the new URLs. No rejoin begins beside a stopped etcd (routine.go).
//  9. What raftconf finds is true of the real Raft's configuration, after each replay and at each tick. A note is
//     withdrawn before the restart, unless neither the store nor the other member is reached.
//  10. The agent restarts no etcd that it knows to have --force-new-cluster, stops no survivor that its read of the WAL shows to be
//     applying its log, halts only a removed etcd, and transfers only to the higher weight, return-after apart.
//     Each action that touches etcd names its operation (touch.go).
//  11. Behind a front, etcd is stopped once in min-run at most, and a claim is sent twice at most (stories_test.go).
//  12. At no tick may two members claim at different stores (move.go).
//  13. Data with acknowledged writes that the survivor lacks are reported, unless an order gave them up, and no others are (losses.go).
//  14. Of two lone leaders that reach each other, one stops soon (rival.go).
//  15. An etcd that has led alone starts again only after its agent has read a record that allows it (start.go).
//
// # What is left out
//
// What a copy of a disk writes after its claim; rolled-back stores (the explorer has them); a third
// member beside forced claims (-sim.third); mixed versions and 3.5; stale snapshots beside a third member; a repair that
// fails, or races a start; Evict; a front that shows each site its own writes; what --force-new-cluster drops
// from a log; alarms and defrags; etcd's refusal of
// work when its apply is far behind, and the stalled publication after it; torn sectors within a
// record. Users wait with a membership change until the leader has applied what it committed: a
// lone leader with a lagging apply would take two on top of each other, which is plain etcd's own
// way to split (facts.md). Log compaction stays behind what raft has advanced to.
//
// # Determinism
//
// A schedule (seed, start, events) decides everything: no goroutine, no clock, no map iteration; raft's election timeouts are drawn from
// crypto/rand.Reader, which a run replaces. So only one run at a time in a process.
//
// # Switches
//
// Off takes a rule away in the shell or in the data that the core is shown. The core has no
// switches. Each must lead to a violation.
package sim
