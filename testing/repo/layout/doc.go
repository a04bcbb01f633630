// Package layout has no code, only the test of the repository's layout:
//
//  1. Every package has a doc.go whose comment is its contract.
//  2. No command imports another one's folder, and what is shared imports no command. Only
//     internal/status, internal/install and cmd/twok know all four.
//     internal/pair/failover imports only the standard library, arbiter and
//     internal/etcd/membership, for which the same holds. rejoin imports nothing of internal/pair.
//  3. Stores, the packages below arbiter/, import of this module only arbiter, arbiter/internal, internal/connect,
//     internal/kube and internal/textfile; their tests arbitertest and testing/lab as well. Tests and arbitertest may import
//     internal/linkproxy.
//  4. Nothing outside testing/ imports testing/. Tests may import testing/lab and what is below it.
//  5. Outside tests only walsurgery imports raftpb and walpb.
//  6. testing/lab imports arbiter and internal/linkproxy only, so that it serves the tests inside
//     every other package. The packages below it may import more.
//  7. A line of the program has at most 100 characters. A tab counts as one.
//  8. In internal/pair/agent, whatever stops or starts etcd, sends it a message, transfers the
//     leadership or changes the data directory is reached only by carrying out an action of the core.
//  9. internal/pair/observe names no type and no function that can change etcd, its files or the
//     record, and widens no read-only interface by a type assertion.
//  10. No condition or list names a preflight check. Its row has a trait instead.
//  11. The program starts a file only by unprivileged.Output, unless it is a program of the system,
//     twok itself, or a command that the administrator has chosen.
package layout
