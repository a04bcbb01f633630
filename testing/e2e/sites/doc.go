// Package sites has no code, only the tests and benchmarks of twok's commands beside real members and
// API servers, with a network namespace for each site. They need root, and those with API servers
// need TWOK_KUBERNETES=1. A test asserts what happens, and a benchmark measures how long it takes.
//
//	make check STEP=test-proxy   # make steps lists the others
//	make bench BENCH=ProxyPartition/alone ROUNDS=9
//
// # proxy_*_test.go
//
// `twok proxy` in front of etcd members and API servers. The benchmarks compare it with Debian's
// HAProxy, and each iteration is one cut or one round.
//
// # leader_*_test.go
//
// `twok leader`. The benchmarks compare it with plain etcd, and each iteration is one cut of each
// kind.
//
// # endpoints_*_test.go
//
// `twok endpoints`, with a real kube-proxy and a client for each zone. The sites a, b and c are
// control-plane nodes, and c is the witness. The sites wa, wb and wc are workers in the same three
// zones. No kubelet runs, so the tests start what the shipped DaemonSet and the static pod manifests
// say. The commands are those of docs/endpoints.md. With -stock, the faults are first
// measured on stock Kubernetes.
//
// # links_*_test.go
//
// Distant sites, on each link profile of package network: whatever plain etcd survives there, twok
// must survive without a needless reaction. TWOK_LINKS_FOR is how long each cluster is watched, such
// as 10m. Without that variable these tests are left out.
package sites
