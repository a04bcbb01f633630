//go:build tools

// Package tools pins the scanner that make vulncheck runs.
package tools

import _ "golang.org/x/vuln/cmd/govulncheck"
