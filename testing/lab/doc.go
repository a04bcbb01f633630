// Package lab provides the tests' fixtures: real etcds, real pairs under real agents, and real
// stores. Only tests and the programs below testing/ may import it.
//
// A pair with its agents, an arbiter, clients that write, and the audit:
//
//	func TestCut(t *testing.T) {
//		p := lab.StartPair(t, "3.7")      // whole: both agents are armed
//		p.Write()                         // eight clients write from now on
//		p.CutLink()
//		p.WaitForWrite("by the survivor")      // waits for a write that began after the cut
//		p.HealLink()
//		p.WaitForWhole()
//		p.Audit()                         // no acknowledged write is missing, at either member
//	}
//
// [StartPair] with [WithoutAgents] is two bare members. Both run on loopback and need no privileges.
// Package twok/testing/lab/cluster puts the same [Cluster] into network namespaces, with two to five
// members. [StartWriter] and [Audit] serve all of them.
//
// [NewNode] is a member that the test starts and ends itself. [StartStore] is an arbiter store,
// [StartKubernetes] an API server, [StartLighttpd] a web server. [Twok] is the program itself.
// A [Machine] has a systemd of its own, and a [Guest] has a kernel of its own too.
//
// No result depends on timing: [WaitTimeout] only ends a test that hangs. A test that needs something
// to have happened waits for it with [Until] or [Eventually], and never sleeps instead.
//
// Invariants:
//
//  1. A tool's cache directory appears at once and complete, by a rename, or
//     not at all; several processes may ask for it at the same time.
//  2. A write counts as acknowledged only if etcd said so, with a revision. Every
//     other outcome is unknown, whatever the error said.
//  3. An audit that could not read, or could not compare, is an error: "not
//     checked" is never "nothing lost".
//  4. Every process that a cluster started, and every child of one, is dead
//     when [Cluster.Close] returns, and soon after the program that holds the
//     cluster died in any way.
package lab
