// Package api is how twok talks to etcd members: their client port through
// etcd's own client, their peer port through the few HTTP paths that answer
// without a leader (/version, /members, /members/hashkv, /raft/probing).
//
//  1. Every call ends with its context.
//  2. Once dials exactly once, so its requests never reach an etcd that was started later (P14).
//  3. PeerMembers is never proof of a configuration: a member list from the peer port
//     can be ahead of its member's Raft (A0). It gives addresses, nothing more.
//  4. The URLs of one member are not one address: see [First] and [Dialer.Pick].
//  5. A password goes only to a member that has refused a call, or to one that has taken it before.
//
// [Cluster] finds the members of a cluster of any size, and asks each for its state. It needs no
// leader, because each member answers from what it knows itself.
package api
