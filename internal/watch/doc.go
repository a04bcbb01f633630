// Package watch is the watcher of a node in any cluster: it runs the packages nodeloss and steer.
// It knows nothing of kubeadm or systemd.
//
//	core := watch.NewCore(urlFile, log)
//	core.Repeat(ctx, round, func(ctx context.Context) { core.Guard(ctx, watch.Node{...}) })
//
// [Core] is what `twok watch` and `twok kubeadm watch` share. etcd.go gives it the state of etcd,
// and stall.go that of the node's disk and container runtime. [Watcher] is `twok watch`, which
// takes all of that from flags. Its [Status] has what `twok check` cannot see through the API.
//
// Invariants:
//
//  1. The API is reached through the proxy or the node's own apiserver, never through the Service.
//  2. nodeloss and steer do not wait for a round of the checks.
//  3. Liveness and readiness do not depend on the API. A pod that ends while its node has none may
//     not be started again.
package watch
