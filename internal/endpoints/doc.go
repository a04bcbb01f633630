// Package endpoints fills the Service default/kubernetes, so that pods reach a working apiserver of
// their own zone. One publisher runs on each control-plane node and keeps one EndpointSlice.
//
//	cfg := endpoints.Defaults()
//	cfg.Node, cfg.Server = "cp-b", "https://127.0.0.1:7445"
//	p, err := endpoints.New(cfg, log, os.Stdout)
//	err = p.Run(ctx)
//
// [Check] reads and probes once, and [Remove] deletes the slices.
//
// The default slice is the EndpointSlice named kubernetes, which the apiservers write. It has no
// zone hints, so the publishers detach it from the Service (defaultslice.go). To withdraw a slice
// is to set it to unready, after other slices, its adopters, have taken its zones. The slice of a
// dead node expires: another publisher withdraws it.
//
// Two pure functions decide. health.after (health.go) folds the probes of the local server into its
// health. decide (decide.go) turns that health, the slices, the apiservers' identity leases and the
// history of earlier rounds (history.go) into writes. publisher.go reads, decides and writes in a
// loop. Nothing is kept on disk.
//
// Invariants:
//
//  1. Only its own publisher calls a server ready, and only by a probe on the same machine.
//  2. Each endpoint has one to eight zone hints, also while it is not ready.
//  3. The last ready slice stays ready. Whoever sets a slice to unready first changes another ready
//     slice, and each write names the version that was read. So of two publishers that rely on each
//     other's slice, at least one gets a conflict.
//  4. That first write hands over the zones, so that a zone is not left without a ready endpoint.
//  5. Another node's slice expires only if no publisher reaches that node and it does not answer
//     them (suspicion.go), or after 25 s without a heartbeat, by the reader's clock, while the
//     reader's own apiserver kept renewing its lease.
//  6. The default slice leaves the Service only while the writer's own slice is ready. While an
//     apiserver puts it back, the tries are minutes apart.
//  7. Slices of other programs are never written. While nothing changes, nothing is written.
//  8. A slice changes after its address has left the default slice, as Cilium needs (cilium.go).
package endpoints
