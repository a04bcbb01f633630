// Package proxy is a local TCP forwarder for kube-apiservers or etcd members. It sends clients to
// the nearest server whose /readyz is 200, and closes their connections when that server cannot
// serve any more, because the clients do not leave by themselves.
//
//	cfg := proxy.Defaults()
//	cfg.Servers, err = proxy.ParseTargets("a:6443,b:6443,c:6443")
//	l, err := net.Listen("tcp", "127.0.0.1:7445")
//	p, err := proxy.New(cfg, l.(*net.TCPListener), log)
//	err = p.Run(ctx)
//
// Two pure functions decide. observe (health.go) folds what a probe saw into the health of one
// server, and decide (decide.go) turns the health of all servers into a plan. One goroutine
// (proxy.go) owns that state, starts the probes (probe.go) and hands the plan to the forwarder
// (forward.go). cluster.go says which servers are of the cluster in use. Only discovered addresses
// are kept on disk.
//
// What holds:
//
//  1. Bytes pass untouched. TLS is between client and server.
//  2. Clients of a failed server move only to a server that has answered since the failure. An
//     older answer may come from behind the same partition.
//  3. A connection to an apiserver is closed only while another apiserver is ready, and never
//     because that server is shutting down.
//  4. A client of apiservers waits only for dials, and for the first probes after the start. A
//     kubelet that is kept waiting starts no static pods.
//  5. No new client reaches an etcd member that is known to have no quorum. It waits instead.
//  6. A server that is only slow, or far from the others, keeps its clients.
//  7. A shortage on this machine, of descriptors or of processor time, is no evidence against a
//     server.
//  8. A server that was given is never dropped because of what DNS or discovery says.
//  9. No client reaches a server that is known to be of another cluster than the one in use.
//  10. While no server is ready, one that the probes cannot judge keeps and gets clients.
package proxy
