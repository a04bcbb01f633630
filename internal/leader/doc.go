// Package leader keeps the leader of three or more etcd voters where every member reaches it.
// It is `twok leader`, of which one may run beside each member.
//
//	d, err := leader.NewDaemon(ctx, cfg, log)
//	err = d.Run(ctx)
//
// When the link between the leader and one voter breaks, Raft leaves that voter without a leader:
// it is cut off. A member that follows the leader and reaches everybody then requests a leadership
// transfer to itself. That is a rescue. The hold is how long a voter has to be cut off first. A
// transfer may also return the leadership to the member with the highest weight.
//
// Three back-offs keep the leadership from flapping. The hold grows with recent transfers. A
// cooldown keeps this member from rescuing a voter that was cut off while this member led. And the
// wait before a transfer by weight grows with each setback, which is the loss of a leadership that
// this member had got by weight, before the end of its probation.
//
// [Step] decides, and is a pure function of a [State], an [Observation] and the [DecisionSettings].
// The [Daemon] polls the members, calls Step, and makes the transfer that Step may ask for. Nothing
// is kept on disk.
//
// Invariants:
//
//  1. A member requests a transfer only to itself, and only at the leader that it has just seen.
//     etcd refuses the call at any other member, so Raft's safety never depends on this package.
//  2. A voter is cut off only if it was observed so from here, at each poll of the hold.
//  3. The requesting member reaches the peer port of every voter, except for one to which neither
//     the leader nor any follower has a link. So a transfer cuts nobody off, and one is enough.
//  4. A guard without evidence denies. Each decision has a [Reason].
//  5. The hold doubles with each rescue, and each failed transfer, within ten minutes.
//  6. Learners neither cause a transfer nor prevent one.
//  7. The only key that is written is [WeightsKey], and only when a weight changes.
//  8. A rescue is never starved: its delay is bounded, and only earlier transfers lengthen it.
package leader
