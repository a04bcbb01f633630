// Package preflight judges whether a member can be armed: everything that a claim, or the return
// after one, will need, looked at while nothing is wrong yet.
//
// # Structure
//
// [Facts] are observations: plain values and errors. [Run] judges them by a fixed list of checks
// and gives one [Result] for each, in the list's order. A check depends only on the facts. The
// functions named Look… collect the facts that need no agent: directories, locks, certificates, a
// port. internal/pair/agent adds what it sees of etcd and of the arbiter, once for `twok agent --check`
// and repeatedly while an agent runs.
//
// # Invariants
//
//  1. A check whose fact could not be seen is [NotChecked]: neither a pass nor a refusal.
//  2. Nothing here allows a claim. The core (internal/pair/failover) judges what it knows, and its
//     reasons are shown unchanged. A check with [Check.Bars] covers what the core does not look at,
//     and while it bars ([Barring]) the core stops etcd for no claim and no return (P22).
//  3. Looking disturbs no etcd. No lock is taken on a file that etcd locks, and `wal` and `member`
//     are not touched. Trials run in a scratch directory beside them, which is removed afterwards.
//     If a killed process left a scratch directory, the next trial there removes it once it is a
//     minute old. Only names that this package creates are removed. An empty data directory
//     gets no trial, and stays empty.
//  4. Every refusal and warning has a remedy, and every check an anchor in docs/operations.md
//     (testing/repo/docs).
package preflight
