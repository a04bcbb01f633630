// Package nodeloss is the controller that keeps applications working when a control-plane node is
// lost. It knows Kubernetes, and nothing of kubeadm, systemd or the installer.
//
//	nodeloss.Run(ctx, nodeloss.Config{...}, log, metrics)
//
// Each node keeps a heartbeat in its Node (heartbeat.go). Each control-plane node also probes the
// others, and runs a loop (controller.go):
//
//	read.go ──► decide.go ──► refusals.go ──► execute.go ──► the API, the fence command
//
// The pure function decide turns a view and the history of earlier rounds into acts: the verdict
// (verdict.go, stall.go), Services (withdraw.go), Leases (leases.go), pods that may run twice
// (standin.go), the fence (fence.go), what needs proof (proof.go), and what follows a return
// (back.go). All that the next controller must know is in the Nodes (notes.go) and the pods, so any
// of them can go on.
//
// The rule is that without proof that a node is off, twok creates a pod only if its owner has asked
// for that, and deletes only what it has created.
// docs/design/node-loss.md has the invariants N1 to N10 that follow from it, with their reasons.
package nodeloss
