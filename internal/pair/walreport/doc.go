// Package walreport describes the write-ahead log of an etcd member, for `twok wal inspect`. It
// changes, creates and locks nothing.
package walreport
