// Package nodeloss keeps applications working when a control-plane node is lost. It is a part of
// the watcher of `twok kubeadm`.
//
//	nodeloss.Run(ctx, nodeloss.Config{...}, log, metrics)
//
// Each node keeps a heartbeat in its Node (heartbeat.go). Each control-plane node also probes the
// others, and reads, decides and writes in a loop (guard.go). The pure function decide turns a view
// and the history of earlier rounds into acts: the verdict (verdict.go), what needs no proof
// (lost.go), what does (proof.go), and what follows a return (back.go). All that the next watcher
// must know is in three annotations of the lost Node (notes.go), so any watcher can go on.
//
// Invariants:
//
//  1. A control-plane node is lost by the rule of package suspicion, and a worker only together
//     with one. A loss ends when the node writes again: its heartbeat, or its kubelet's Lease.
//  2. Each write names the version or the UID that was read.
//  3. Without proof, nothing is done that Kubernetes would not do later, and only pods that may run
//     twice are deleted. A Lease is freed only after its holder must have given it up.
//  4. The fence command runs at most once for a loss, because its start is in the Node first. It
//     does not run for a node that has left by plan.
//  5. Proof is exit 0 of that command. It counts only while the node has given no sign of life
//     since before the command.
//  6. With proof, the pods are deleted gracefully first, because a kubelet starts no pod that is
//     being deleted. The taint and the forced deletion follow only if the node is still silent a
//     moment later. So a node that boots at any point runs no pod beside its replacement.
//  7. What was marked is restored for a node that answers again, unless it has rebooted. Only
//     twok's own taint is removed.
//
// Invariant 6 assumes that a node which reads its pods also gives a sign of life within that
// moment.
package nodeloss
