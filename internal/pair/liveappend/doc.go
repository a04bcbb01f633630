// Package liveappend gives a survivor's append to its running etcd, as three messages of Raft
// (P31 of docs/design/protocol.md). It decides nothing: internal/pair/failover says what to send,
// and evaluates what etcd has saved.
//
// A message out of turn can overwrite acknowledged writes. Only the core may ask for one.
package liveappend
