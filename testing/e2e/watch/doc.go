// Package watch tests `twok kubeadm watch` as users run it, so that its flags are known to reach
// the node-loss controller and the steering. It holds tests only.
//
//	make check STEP='test-watch test-steer' # as root
//
// Each of three control-plane nodes is a site of testing/lab/network. Its watcher and its proxy are
// the real commands, with their own /etc, /run, /var/lib and processes. Port 6443 of each node
// leads to one real apiserver. The test plays kube-proxy, the kubelets, the scheduler, the
// controller manager, and pods that use their node's network.
//
// The tests in steer_test.go run internal/nodeloss/steer alone, on the real kernel. Their process is
// the node, in a network namespace and a cgroup of its own. Pods and other nodes are further network
// namespaces. The Service is implemented by nftables, as with kube-proxy, or by
// testing/lab/translator. The apiservers are plain HTTPS servers.
//
// testing/e2e/nodeloss tests the controller's decisions, and testing/kubernetes/kubeadm tests whole
// clusters.
package watch
