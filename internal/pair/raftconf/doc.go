// Package raftconf works out which voters the Raft of an etcd has, in the running process and at
// its next start (P33). No etcd shows them, and they need not be those of its member list.
//
//	finding := raftconf.Check(files, etcd)
//
// It has no clock, file or network.
//
// # What etcd does
//
// 3.5 and 3.6 start from the newest snapshot file, or from nothing. The file has a configuration
// for Raft and a member list. They replay each later membership change, and give it to Raft only if
// it is valid for that list. 3.7 takes Raft's configuration from the member list in its database.
// Each version takes the configuration in a snapshot that a leader sends.
//
// 3.6 fills a file's list from its database, which is ahead while it replays its log. At the next
// start it rejects the changes in between, because the list has them already. Raft never gets them:
// it waits for a member that is gone, or leads alone beside a second voter. Each later snapshot
// inherits that configuration. So a log is exposed before there is any such file, if a replay may
// take a snapshot at an index at which this member was the only voter.
//
// Raft takes a leader's snapshot at once, while etcd may still be applying an older change. That
// change then alters the snapshot's configuration. etcd learns the result at its next change, and
// records it in its database. If no change follows, the gap in the WAL shows that it may be so.
//
// # Invariants
//
//  1. A repair gives Raft a file's own member list. It is proposed only if the replay then ends
//     with the right voters, and those are at most two.
//  2. A repair adds no voter without evidence that it exists. A database can list a member that
//     Raft removed long ago, which etcd calls a zombie.
//  3. The files of a running etcd with other voters are repaired only after it has stopped, because
//     they may be all that shows it.
//  4. What cannot be decided counts as other voters.
package raftconf
