// Package grow is `twok pair`: it grows one etcd member to a protected pair, and back.
//
//	result, err := grow.Init(ctx, options) // on the machine that has etcd
//	result, err = grow.Join(ctx, options)  // on the new machine
//
// [Init] makes the member reachable, and installs its agent. [Join] takes etcd's settings from that
// agent's report, and starts a learner. [Leave] and [Remove] lead back to one member.
//
// Invariants:
//
//  1. No command keeps a state of its own. Each reads how far the work has come, and continues.
//  2. The first member has no record before it has a learner. Until then no rule can stop its etcd.
//  3. Only the learner's agent promotes it, as in any rejoin (P12). That agent is installed when
//     its checks pass, and the first agent has confirmed the record and reaches the learner.
//  4. Only Init and Remove stop the first member's etcd: once, and after a question.
//  5. No data is deleted. Join sets aside only a database without keys and users.
//  6. The keys of the CAs that twok has made pass only from one member to the other, through
//     [twok/internal/pair/invitation]. The arbiter sees neither them nor an invitation.
package grow
