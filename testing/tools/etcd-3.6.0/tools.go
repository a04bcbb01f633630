//go:build tools

// Package tools pins an etcd release that `make check STEP=test-oldest` tries.
package tools

import _ "go.etcd.io/etcd/server/v3"
