// Package roundtrip derives deadlines from measured round trips. A deadline that was chosen for a
// LAN stays as it is there, and grows between distant sites:
//
//	timeout := max(cfg.Timeout, roundtrip.Allowance(rtt))
//
// A [Meter] estimates the round trip where the kernel's own figure is not at hand.
package roundtrip
