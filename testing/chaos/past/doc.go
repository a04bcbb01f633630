// Package past gives a pair a life before its fault. A fresh pair has a short log with two members
// in it. A user's pair has had other members, older versions of etcd, snapshots and restarts, and
// twok came at some point in between.
//
// A [Plan] is such a life as a list of steps. [Random] draws one, [Grown] is a fixed one, and
// [Live] lets real members go through it. It ends with the voters a and b, whose agents are armed.
//
// # Whose fault
//
// After each step, every member must take a write and show it to the others. Plain etcd can fail at
// that, because Raft's voters in 3.6 can differ from the member list (docs/design/facts.md). So a
// step that fails is judged by what the members' own logs say of their voters:
//
//	the members     agents   voters   what follows
//	any             any      right    an error
//	a and b vote    run      wrong    an error, because the agents have to repair that (P33)
//	a and b vote    none     wrong    the agents are installed at once, and have to repair it
//	others          any      wrong    ErrEtcd, because twok promises nothing to such a cluster
//
// A member that panics at the removal of the third voter still has three, and counts as "others".
//
// # Invariants
//
//  1. A plan follows from its random numbers and the final release line alone.
//  2. A plan has only what the manuals of etcd and twok allow: one change at a time, at most one
//     learner, and upgrades by one minor version, member by member, with no other step in between.
//     Before 3.7, each member has a snapshot that covers the entries of 3.5.
//  3. Agents are installed only beside the two voters a and b. From then on these two stay.
//  4. No link is cut, and no two members are down at once.
package past
