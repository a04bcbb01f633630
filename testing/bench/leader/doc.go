// Package leader has only benchmarks: `twok leader` beside plain etcd, in one run. They need root,
// and each iteration is one cut of each kind.
//
//	make bench-leader
//	make bench-leader LEADER_BENCH=Cut LEADER_ROUNDS=9
package leader
