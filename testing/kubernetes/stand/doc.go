// Package stand is a Kubernetes cluster of two nodes on one machine: a real kubelet, containerd,
// kube-proxy and CoreDNS in the network of each site, and kube-apiserver, controller manager and
// scheduler at the router between them, which both always reach.
//
// A program that uses it is in the namespaces of [network.Enter]. So processes, mounts and networks
// end with it, however it ended. What stays after a kill are a directory in the cache of tools and
// cgroups, both of a fixed name: the next New removes them, as Close does.
//
// It needs root and overlayfs. New says what is missing. The nodes have no systemd, so the cgroup
// driver is cgroupfs, on the cgroup version that the machine has.
package stand
