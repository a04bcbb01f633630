// Package cluster starts two to five real etcd members, each in a network namespace of its own,
// with or without agents and TLS. Any two sites can be cut apart. The data-safety harness, the
// benchmarks and tests all start their clusters here. It needs root.
//
//	func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }
//
//	func TestPartition(t *testing.T) {
//		c := cluster.Start(t, cluster.Options{Members: 3}) // sites a, b and c; all serve
//		w := c.Write("c")            // clients at site c write to all members
//		c.Must(c.Partition("a", "b"))
//		c.WaitForWrite(w)                 // waits for a write that began after the cut
//		c.Must(c.HealAll())
//		c.Audit(w)                   // every member has every acknowledged write
//	}
//
// A program calls [network.Enter], [New], [Cluster.Start] and [Cluster.Close] instead.
//
// To do something inside a site, which may be one of Options.Sites:
//
//	p, err := c.Run("a", "proxy", nil, twok, "proxy", ...) // until the site or the cluster ends
//	out, err := c.Output(ctx, "a", twok, "status", ...)    // runs to its end
//	conn, err := c.From("a")(ctx, c.Host("b")+":2379")     // a connection from a
//	client, err := c.ClientAt("a", c.Site("b").ClientURL)  // an etcd client at a
//	c.Site("b").Kill()                                     // the site is lost, with all that Run started
//
// With Options.Disks the data are on disks of package disk, which can fail:
//
//	c.PowerLoss("a", "b", lab.ArbiterSite) // a kill that also takes what was not synced
//	c.Disk("a").Freeze()
//
// TWOK_LINKS=cities, far or lossy gives every cluster the links of that [network.Profile].
// With TWOK_HARNESS=proxy a pair runs on loopback, behind a proxy, as any user.
//
// Invariants:
//
//  1. Each site has one address, and the sites reach each other at these alone.
//  2. The program itself reaches all of them, cut or not: what it reads for a check does not pass
//     what it cuts.
//  3. A program has one cluster at a time, because its own namespace is the router.
//  4. Collect reads a pair over the API while it serves, ends the members in order, and reads their
//     databases from disk without etcd's code.
//  5. A store that misbehaves (Liar), and a proxy before it (Front), count each response that a
//     correct store cannot give.
//  6. CheckCutsDropped reports each cut that has dropped no packet.
//  7. After Close nothing runs and nothing is mounted. The directory stays, with a copy of what
//     was on the disks.
package cluster
