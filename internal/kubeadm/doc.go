// Package kubeadm is `twok kubeadm install` and `remove`: it protects a node of a kubeadm cluster
// with the services of package install, and takes that protection away again.
//
//	outcome, err := kubeadm.Install(ctx, kubeadm.InstallOptions{...})
//	outcome, err = kubeadm.Remove(ctx, kubeadm.RemoveOptions{Log: os.Stderr})
//
// A command makes a plan for its own node, and leaves what depends on all nodes to their watchers.
// Each package below this one imports only those that are listed before it:
//
//	facts   reads what a node and its cluster are
//	change  makes the changes that the commands and the watcher share
//	check   is `twok kubeadm check`
//	watch   is `twok kubeadm watch`, the daemon
//
// Invariants:
//
//  1. admin.conf is never changed. kubeadm prints its server in the command for joining, and people
//     copy that file to other machines.
//  2. What is needed to take a change back is in the state file before the change is made.
//  3. What a person has set up, such as a static pod of twok, is used and left as it is.
//  4. All steps of a plan are checked before the first one is carried out.
//  5. etcd's manifest is changed only during a boot or on request, because that restarts etcd.
package kubeadm
