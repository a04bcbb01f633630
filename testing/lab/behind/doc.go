// Package behind puts real clients behind proxies in a cluster's sites. The tests and the benchmarks
// of `twok proxy` share it.
//
//	c := cluster.Start(t, cluster.Options{Members: 3, Real: true})
//	k := behind.NewControlPlane(t, c.Cluster)
//	k.Start("a", "b", "c")                                  // an apiserver on each member
//	p := behind.StartProxy(t, c.Cluster, "b", 7445, "--servers", k.Servers())
//	lease := k.Renew("b", p.Addr)                           // renews each second, and watches
//	c.Must(c.Partition("a", "b"))
//	renewal, watch := lease.Gaps(time.Now())
//
// [Pair] is the same for etcd's own client in front of a pair with agents.
package behind
