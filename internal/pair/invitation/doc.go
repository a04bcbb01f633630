// Package invitation hands a pair's secrets to a new machine, through a key in etcd.
//
//	err := secret.Offer(ctx, client, dir, contents, until) // twok pair init
//	err = invitation.Answer(ctx, client, dir, time.Now())  // the first member's agent, repeatedly
//	contents, err = secret.Fetch(ctx, client)              // twok pair join
//
// Invariants:
//
//  1. The contents pass through etcd only sealed to a key that one call of Fetch makes and forgets.
//     So etcd's history does not yield them, even to somebody who has the secret.
//  2. Each value of the key is also sealed with the secret, so other clients of etcd can neither
//     ask for the contents nor forge them.
//  3. Whether an invitation is open is decided by a file, and not by anything in etcd. The agent
//     deletes it when its time is over, or when the cluster has a second voter.
package invitation
