// Package replay lets etcd's own code apply requests to a copy of a member's database. It is the
// code of the etcd release in go.mod, for the databases of etcd 3.5 and 3.6 too. The tests of its
// users, lostwrites and bump, compare with what clients of each release saw.
//
// # Invariants
//
//  1. The source is only read, and not by bbolt, which trusts the pages of a file.
//  2. Where etcd's code would end the process or panic, the caller gets member.ErrDatabase.
//  3. No lease expires in the copy, and no request is applied but the caller's.
//  4. The copy keeps the source's storage version, so the etcd that wrote the source can open it.
//
// Memory: etcd's index of the keys, and 64 MB of values at a time.
package replay
