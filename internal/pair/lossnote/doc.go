// Package lossnote keeps, in a data directory, that writes of its member may be lost, until a
// person acknowledges that (P36).
//
// # Invariants
//
//  1. A note is a file of its own. So it outlasts the agent, the rejoin, the state file and an
//     agent of an earlier release, and can be acknowledged while no agent runs.
//  2. There is one note for each member ID. It is renamed when it is acknowledged, so that the same
//     data raise no second one. Newer data under that ID do.
package lossnote
