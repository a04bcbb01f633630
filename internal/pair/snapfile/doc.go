// Package snapfile repairs Raft's configuration in the files member/snap/*.snap of etcd 3.6 (P33).
//
// Such a file should have Raft's configuration and the member list as of its index. But etcd 3.6
// takes the list from its database, which is ahead while it replays its log after a start. At the
// next start it rejects the membership changes in between, because the list has them already. So
// Raft never gets them: it waits for a member that is gone, or leads alone although the list has
// two voters. Each later snapshot inherits that configuration.
//
// The repair is what etcd 3.7 does at each start: Raft's configuration is taken from the list.
//
// # Invariants
//
//  1. Only Raft's voters and learners change, and a crash leaves the old file or the new one.
//  2. A voter is taken out only if the file lists it as removed, and none becomes a learner.
//  3. A list with more than two voters changes nothing. It is not that of a pair, and may have
//     members that Raft never had.
//  4. etcd reads the files only at its start, so they may be repaired while it runs.
package snapfile
