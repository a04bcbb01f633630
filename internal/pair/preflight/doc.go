// Package preflight checks whether a member can be armed. It tests everything that a claim, or the
// rejoin after one, will need, while nothing is wrong yet.
//
// # Structure
//
// [Facts] are observations: plain values and errors. [Run] evaluates a fixed list of checks on them
// and gives one result for each, in the list's order. A check depends only on the facts. The
// functions in inspect*.go collect the facts that need no agent: directories, locks, certificates,
// a port. internal/pair/observe adds what it sees of etcd and of the arbiter, once for
// `twok agent --check` and repeatedly while an agent runs.
//
// # Adding a check
//
//  1. Add its row to the list in checks.go: name, meaning, remedy, and whether a refusal forbids
//     the agent to stop etcd ([Check.Bars]).
//  2. Write its function, checkSomething, in the check_*.go file of its subject. It makes its
//     result with ok, warn, refuse, refuseWithoutBarring or unchecked.
//  3. If it needs a new fact, add a field to [Facts] in facts.go. Fill it in inspect*.go, or in the
//     agent's inspect.go if that takes a call to etcd or to the arbiter.
//  4. Fill in the row's other columns: what it needs to see anything (blocked.go), whether its
//     refusal is the cause of others, and each [Trait] that applies. Nothing else in twok knows a
//     check by its name (testing/repo/layout).
//  5. Add its cases to checks_test.go. Run `go test ./internal/pair/preflight -update`, which
//     rewrites testdata/shown.golden, and `make docs`.
//
// # Invariants
//
//  1. A check whose fact could not be seen is check.NotChecked: neither a pass nor a refusal.
//  2. Nothing here allows a claim. The core (internal/pair/failover) evaluates what it knows, and
//     its reasons are shown unchanged. A check with [Check.Bars] covers what the core does not see,
//     and while it bars ([Barring]) the core stops etcd for no claim and no rejoin (P22).
//  3. An inspection disturbs no etcd. No lock is taken on a file that etcd locks, and `wal` and
//     `member` are not touched. Trials run in a scratch directory beside them, which is removed
//     afterwards. If a killed process left a scratch directory, the next trial there removes it
//     once it is a minute old. Only names that this package creates are removed. An empty data
//     directory gets no trial, and stays empty.
//  4. Every refusal and warning has a remedy, and every check an anchor in docs/reasons.md
//     (testing/repo/docs).
package preflight
