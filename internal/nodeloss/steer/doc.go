// Package steer keeps the pods of this node off an apiserver whose machine is dead. It is a part of
// the watcher of `twok kubeadm`.
//
//	steer.Run(ctx, steer.Config{...}, log)
//
// A client in a pod keeps its connection to a dead machine until a ping times out, and half of its
// new connections go there too until the Service changes. That is longer than an operator's renew
// deadline, and the Service cannot change while the API is away. So this is done on the node, and
// needs no API: a table of nftables sends new connections for the Service default/kubernetes to a
// living apiserver (rules.go), and the old connections are ended (connections.go).
//
// Invariants:
//
//  1. Nothing is changed until an apiserver stops answering, or while none answers. If a partition
//     heals and the other site's apiserver is ready first, a failing one counts as dead.
//  2. Connections go only to an apiserver of the Service, so a NetworkPolicy sees no new address.
//  3. Only connections that were made to the Service's address, and lead to a dead apiserver, end.
//  4. The rules stop matching some seconds after the watcher has died.
package steer
