// Package endpoints tests `twok endpoints` on real apiservers, with a real kube-proxy and a client
// in a network namespace for each zone. It needs root:
//
//	make test-endpoints    # turning it on, the faults, the mistakes, turning it off; IPv6
//	make bench-endpoints   # the faults on stock Kubernetes, and then with twok
//
// The sites a, b and c are control-plane nodes, and c is the witness. The sites wa, wb and wc are
// workers in the same three zones. No kubelet runs, so the tests start what the shipped DaemonSet
// and the static pod manifests say. The commands are those of docs/tasks/enable-endpoints.md.
package endpoints
