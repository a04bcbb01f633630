// Package proxy has only tests: `twok proxy` in front of real etcd members and kube-apiservers, in
// network namespaces. They need root, and those with apiservers need TWOK_KUBERNETES=1.
//
//	make test-proxy        # the quick ones
//	make test-proxy-full   # all
//
// They assert what happens and not how long it takes. testing/bench/proxy measures that.
package proxy
