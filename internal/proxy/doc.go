// Package proxy is a local TCP forwarder for kube-apiservers or etcd members. It sends clients to
// the nearest upstream whose /readyz is 200, and closes their connections when that upstream cannot
// serve any more, because the clients do not leave by themselves.
//
//	cfg := proxy.Defaults()
//	cfg.Servers, err = proxy.ParseUpstreams("a:6443,b:6443,c:6443")
//	l, err := net.Listen("tcp", "127.0.0.1:7445")
//	p, err := proxy.New(cfg, l.(*net.TCPListener), log)
//	err = p.Run(ctx)
//
// # Upstreams
//
// An upstream is one address of an apiserver or an etcd member. Flags, JSON, metrics and messages
// call it a server. An [UpstreamSpec] is an entry of --servers, and resolves to one or more
// upstreams (directory.go). Each has an upstreamState, and an upstreamWorker that runs its health
// check (worker.go). The health check is a series of probes, one at a time (probe.go). An etcd
// without /readyz gets the same checks by gRPC (readiness_etcd.go).
//
// Two pure functions decide. observe (health.go) folds a probe's result into the health of one
// upstream, and decide (decide.go) turns the states of all upstreams into a plan. One goroutine
// (proxy.go) owns those states, starts the probes and hands the plan to the forwarder (forward.go).
// cluster.go says which upstreams are of the cluster in use. Only discovered addresses are kept on
// disk.
//
// # Adding a state of an upstream
//
//  1. Add a [HealthState] in health.go, and to its method usable if clients may be sent there.
//  2. Return it from explainReadyz or explainError (explain.go) if one response or error shows it,
//     or from observe if it depends on time or on earlier probes. prober.check (probe.go) and
//     rejectOtherKind (explain.go) replace a probe's state, and effectiveState (cluster.go) sets
//     the states that depend on the cluster in use.
//  3. Decide in prober.check whether it is inconclusive: a failure that clients may not share,
//     because they have other certificates or another port. See invariant 10.
//  4. In decide.go, order says whether new clients try such an upstream, and planConnections
//     whether its connections are closed. By default a state that is not usable gets no new
//     clients, and loses its connections: an apiserver's once another one can take them, etcd's
//     at once, unless the state is inconclusive.
//  5. Add rows to TestObserve, TestDecide and the table of states in docs/proxy.md. /health,
//     --check and the log show the state without a change.
//
// # Invariants
//
//  1. Bytes pass untouched. TLS is between client and upstream, or with --add-tls begins here.
//  2. Clients of a failed upstream move only to one that has answered since the failure. An
//     older answer may come from behind the same partition.
//  3. A connection to an apiserver is closed only while another apiserver is ready, and never
//     because that apiserver is shutting down.
//  4. A client of apiservers waits only for dials, and for the first probes after the start. A
//     kubelet that is kept waiting starts no static pods.
//  5. No new client reaches an etcd member that is known to have no quorum. It waits instead.
//  6. An upstream that is only slow, or far from the others, keeps its clients.
//  7. A shortage on this machine, of descriptors or of processor time, is no evidence against an
//     upstream.
//  8. An upstream that was given is never dropped because of what DNS or discovery says.
//  9. No client reaches an upstream that is known to be of another cluster than the one in use.
//  10. While no upstream is ready, one whose probes are inconclusive keeps and gets clients.
package proxy
