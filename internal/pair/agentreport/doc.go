// Package agentreport is the home of the keys /twok/agent/MEMBER-ID in etcd, in which each agent
// says whether its member is armed. With them `twok status` sees both agents from either member,
// although their health ports are on loopback.
//
// A report is for people, but for its weight, by which the other agent places the leader (P32). No
// rule of safety depends on one.
//
// # Invariants
//
//  1. A report is bound to a lease, and the lease is renewed only while the report is true. So the
//     report of an agent that hangs, was killed or cannot write is gone after TTL.
//  2. A report is written only when it changes. Renewing a lease adds nothing to etcd's log.
//  3. Read is linearizable, because a member without a quorum keeps expired reports.
//  4. Fields are added, and never change their meaning while the format is 1.
package agentreport
