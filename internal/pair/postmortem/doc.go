// Package postmortem writes one JSON file beside the data after each claim and each rejoin. The
// files are for people; docs/design/formats.md has their fields.
//
// # Invariants
//
//  1. No failover waits for a file, and none fails because a file cannot be written.
//  2. twok reads, replaces and deletes none of these files.
package postmortem
