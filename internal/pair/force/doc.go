// Package force is an operator's forced claim, seen from the command (P18): what is known of the
// record and of the members, what would be given up, what speaks against it, and the swap that
// names the member. It operates on no data: the named member's agent carries the order out
// (internal/pair/failover). [Case.EndRecord] is the swap of `twok arbiter forget`.
//
// Nothing here waits for a person. Every error but ErrUnknown leaves the record as it is.
package force
