// Package leader keeps the leader of three or more etcd voters where every member reaches it.
// It is `twok leader`, of which one may run beside each member.
//
//	runner := leader.NewRunner(log)
//	service, err := runner.Service(cfg) // for package daemon
//	err = service.Run(ctx)
//
// When the link between the leader and one voter breaks, Raft leaves that voter without a leader.
// A member that follows the leader and reaches everybody then asks the leader for the lead.
//
// [Step] decides, and is a pure function of a [State] and a [Look]. The service polls the members,
// calls Step, and makes the one call that Step may ask for. Nothing is kept on disk.
//
// Invariants:
//
//  1. A member asks for the lead for itself only, and only at the leader that it has just seen.
//     etcd refuses the call at any other member, so Raft's safety never depends on this package.
//  2. A voter is cut off only if it was seen so from here, at each poll of the hold.
//  3. The member that asks reaches the peer port of every voter, except for one to which neither
//     the leader nor any follower has a link. So a move cuts nobody off, and needs no second one.
//  4. A guard without evidence denies. Each decision has a [Reason].
//  5. The hold doubles with each rescue, and each failed call, within ten minutes.
//  6. Learners neither cause a move nor prevent one.
//  7. The only key that is written is [WeightsKey], and only when a weight changes.
//  8. A voter whom a transfer would help gets it within a bound that only transfers raise.
package leader
