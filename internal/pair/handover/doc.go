// Package handover is `twok hand-over`: before the local etcd stops, the other member takes over.
//
// Without an arbiter the request goes to the local agent (internal/pair/control), which does the
// work. With one, the command orders the hand-over itself (internal/pair/maintain), and asks the
// agent only whether this member could rejoin. Nothing is handed over unless it could (P24).
package handover
