package lab

import (
	"context"
	"io"
)

// Actionlint returns the path of the linter of workflows: in TWOK_ACTIONLINT_DIR, else in the cache.
func Actionlint(ctx context.Context, log io.Writer) (string, error) {
	return prebuilt{
		name: "actionlint", version: "1.7.12", variable: "TWOK_ACTIONLINT_DIR",
		packages: []string{"actionlint"}, programs: []string{"actionlint"},
	}.get(ctx, log, "actionlint")
}

// Govulncheck returns the path of the pinned scanner for vulnerable modules.
func Govulncheck(ctx context.Context, log io.Writer) (string, error) {
	return path(ctx, Tool{Name: "govulncheck", Module: "govulncheck", Pins: "golang.org/x/vuln",
		Package: "golang.org/x/vuln/cmd/govulncheck"}, log)
}
