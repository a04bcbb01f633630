// Package restore is twok restore and twok backup verify: it makes this machine's member from a
// backup or a snapshot file.
//
//	r, err := restore.Prepare(ctx, options) // changes nothing that etcd or an agent uses
//	defer r.Close()
//	err = r.Plan.Show(out, time.Now())
//	result, err := r.Apply(ctx)
//
// # With a record
//
// The restore is a forced claim (P18). The restored member has a new ID in the record's cluster,
// and a second voter that does not exist. So it has no quorum until its agent has carried out the
// order that names it. The other member is overridden, and rejoins as after any forced claim.
//
// # Without a record
//
// The result is a new cluster of one member, without a pair token.
//
// # Invariants
//
//  1. Nothing is stopped or replaced before the whole source has been read and checked.
//  2. The data are replaced only when the order is stored and no other member is seen to lead.
//  3. They are replaced in one step, while no etcd can start on them. The old ones are kept.
//  4. After a kill, the same command can be run again. It orders another new member.
//  5. The new revision lies above all that clients can have seen, and older ones are compacted.
//  6. No address comes from the snapshot, so a test restore never contacts the original's members.
package restore
