// Package change makes the changes that `twok kubeadm install`, `remove` and the watcher share:
//
//	kubeproxy.go             the server in the ConfigMap kube-proxy, and its restart
//	flag.go, flag_keeper.go  the steps by which an apiserver gets its flag, and loses it again
//	apiserver.go             that flag in the manifest and in kubeadm-config
//	etcd.go                  etcd's flag against a new cluster, in both too
//	turn.go                  the Lease for the restart of an apiserver
//	dns.go                   the move of a replica of CoreDNS
//	report.go, files.go      the node's report, its state file and its kubeconfigs
//
// A pure function decides each step from what is stored, so a caller may die between any two.
//
// Invariants:
//
//  1. The ConfigMap kube-proxy names the proxy only while every node reports one.
//  2. An apiserver stops filling the Service default/kubernetes only while each control-plane node
//     has a ready slice, and one apiserver restarts at a time.
//  3. On one node, one of install, remove and the watcher's round acts at a time: a caller holds
//     the [Lock] from before it gathers its facts.
package change
