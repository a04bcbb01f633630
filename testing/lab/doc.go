// Package lab is the laboratory of the tests: real etcds, real pairs under real agents, real stores.
// Any test may import it, and nothing else does, but for the programs below testing/.
//
// A pair with its agents, an arbiter, clients that write, and the audit:
//
//	func TestCut(t *testing.T) {
//		p := lab.StartPair(t, "3.7")      // whole: both agents are armed
//		p.Write()                         // eight clients write from now on
//		p.CutLink()
//		p.Written("by the survivor")      // waits for a write that began after the cut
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
//
// How long anything takes decides nothing: [Patience] ends only what hangs. A test that needs
// something to have happened waits for that, with [Until] or [Eventually], and never for a time.
//
// What holds:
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
