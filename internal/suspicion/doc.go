// Package suspicion has the rule by which a control-plane node is taken for dead. `twok endpoints`
// and the watcher of `twok kubeadm` share it.
//
// A dead node cannot say that it is dead. So each node probes the others ([Prober]), and writes
// into the API that it does not reach one, together with that node's heartbeat. Such an entry is a
// suspicion. A node that lives answers it by changing its heartbeat. The callers differ only in the
// objects that hold entries and heartbeats.
//
// Invariants:
//
//  1. A node is dead only if it has left a suspicion unanswered while the API worked. So only the
//     side with a quorum takes a node for dead, and an outage of the API takes none.
//  2. The probes say nothing of a node that was never reached from here, because a firewall may
//     keep them out, or the whole cluster may be starting.
//  3. A node is not dead while another one that is reached from here does not suspect it.
package suspicion
