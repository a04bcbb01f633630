// Package e2e tests the agent end to end: two real etcds, two agents, the embedded arbiter and
// clients that write, taken apart and put together again in the ways of docs/design/protocol.md and
// of the failures from the field. It holds tests and their helpers only.
//
//	go test -short ./testing/e2e           the whole story, once for each kind of cut
//	go test ./testing/e2e                  every test, each on one etcd release
//	make check STEP=test-stories           on every release, and a kill at every named step
//	TWOK_E2E_TRACES=DIR go test ./testing/e2e
//	                                       keeps the agents' traces
//
// Unless a test says otherwise each ends with the pair whole and an audit: every acknowledged write
// is on both members, and their key spaces hash equally. At the end of each the agents' logs are
// checked too: no etcd panicked, and no warning was repeated in a flood. The core is given each event
// of the agents' traces again, and has to decide what the agents did (testing/chaos/trace).
//
// The pairs are those of package lab. Nothing here asserts a duration. A test in which nobody shall
// claim has agents that wait for an hour, and one in which no election may happen has an etcd that
// waits for five seconds: a busy machine has no part in the result. Nothing needs root.
package e2e
