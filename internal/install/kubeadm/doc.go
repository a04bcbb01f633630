// Package kubeadm is `twok kubeadm`: it protects a node of a kubeadm cluster with the services of
// package install, checks that protection, and takes it away again.
//
//	outcome, err := kubeadm.Install(ctx, kubeadm.InstallOptions{...})
//	report := kubeadm.Check(ctx)
//	outcome, err = kubeadm.Remove(ctx, kubeadm.RemoveOptions{Log: os.Stderr})
//
// A command changes its own node only. What concerns the cluster is left to the [Watcher] of each
// node, because the nodes are done in any order, a worker has no right to do it, and `kubeadm
// upgrade` and `kubeadm join` change the conditions later. Each watcher reports in an annotation of
// its Node. decide.go, flag.go and dns.go have what follows from those reports, and evaluate.go and
// survival.go have the checks. The packages nodeloss and steer act when a node is lost.
//
// Invariants:
//
//  1. etcd's manifest and admin.conf are never changed. kubeadm prints the server of admin.conf in
//     its command for joining, and people copy that file to other machines.
//  2. What is needed to take a change back is in the state file before the change is made.
//  3. The ConfigMap kube-proxy names the proxy only while every node reports one.
//  4. An apiserver stops filling the Service default/kubernetes only while each control-plane node
//     has a ready slice, and one apiserver restarts at a time.
//  5. What a person has set up, such as a static pod of twok, is used and left as it is.
//  6. On one node, one of Install, Remove and the watcher acts at a time.
package kubeadm
