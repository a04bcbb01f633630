// Package stubpair serves a pair that stands still: stubs of both etcds and both agents, and a store
// with a record. So a test can poll any state of a pair, from any place, without running etcd.
// TestStatusFromBothSites of cmd/twok shows that real ones answer alike.
package stubpair
