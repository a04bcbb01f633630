// Package maintain is planned maintenance, seen from the commands (P19): the swaps that pause a
// pair or ask for a drain, and how far a drain has come. The agents do the rest
// (internal/pair/failover).
//
// Nothing here waits for a person or prints.
package maintain
