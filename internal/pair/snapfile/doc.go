// Package snapfile reads and repairs Raft's configuration in the files member/snap/*.snap. Package
// raftconf decides which file is to be repaired (P33).
//
// # Invariants
//
//  1. Only Raft's voters and learners change, and a crash leaves the old file or the new one.
//  2. etcd reads the files only at its start, so they may be repaired while it runs.
package snapfile
