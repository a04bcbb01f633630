//go:build tools

// Package tools pins the operator of PostgreSQL that the tests run.
package tools

import _ "github.com/cloudnative-pg/cloudnative-pg/cmd/manager"
