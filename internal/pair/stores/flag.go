package stores

import (
	"errors"
	"fmt"
	"strings"

	"twok/arbiter"
	"twok/internal/ui"
)

// OpenFlag is Open for the value of --arbiter. Its error has a remedy and an exit code.
func OpenFlag(raw string, onError func(error)) (arbiter.Register, error) {
	r, err := Open(raw, onError)
	if err != nil {
		what := "supported URLs: " + URLs
		if _, ok := errors.AsType[credentialError](err); ok {
			what = "see `twok arbiter --help` for how to provide the arbiter's credentials"
		}
		return nil, ui.Hint(ui.WithCode(fmt.Errorf("--arbiter: %w", err), ui.ExitUsage), what)
	}
	return r, nil
}

// BesideRecord is the URL of another register, named after the record.
func BesideRecord(raw, suffix string) string {
	at, query, _ := strings.Cut(raw, "?")
	if query != "" {
		query = "?" + query
	}
	return at + suffix + query
}
