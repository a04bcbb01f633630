// Package kubeadm has no code, only the tests of `twok kubeadm`. The nodes are machines with a real
// systemd, containerd and kubelet, made by the real `kubeadm init` and `join`, on the links of the
// profile cities. They install the .deb, and run the commands of docs/kubernetes.md as printed.
//
//	make check STEP=test-kubeadm   # as root
//
// With TWOK_KUBERNETES_HOLD=FILE, a test that fails keeps its cluster for as long as that file
// exists. It needs overlayfs. The cgroup driver is systemd on cgroup v2, and cgroupfs on v1.
package kubeadm
