// Package fault is the catalogue of faults. Each is a script that takes a whole pair under load,
// injects a fault, waits for what has to follow, and undoes the fault.
//
// A script only asserts what does not depend on timing: that writes are acknowledged again (it
// waits as long as its context allows), that no write is acknowledged which began while nobody may
// write, or that a record or a member list is unchanged. Package check decides afterwards, for the
// whole run, whether anything was lost.
//
// Invariants:
//
//  1. When a script returned without an error its fault is undone: links are open, processes may run.
//  2. What a script chooses follows from [Stage.Rand] alone.
//  3. A fault that cannot be made here is an error, never left out.
//  4. A fault proves that it took effect: by the claims that have to be won (Fault.Claims), by the packets that its cuts dropped, by
//     the processes that received its signals, by an unsynced write that a power loss took. A fault
//     without effect is an error.
//  5. A fault that breaks an assumption of docs/design/protocol.md says which, and fails if it did not.
package fault
