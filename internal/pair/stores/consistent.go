package stores

import (
	"slices"
	"strings"
)

// consistent is the parameter by which a person vouches for a store that may be unsafe. It is for
// the probe, so the store never gets it.
const consistent = "consistent=true"

// IsVouchedFor says whether a URL has the parameter consistent=true.
func IsVouchedFor(raw string) bool { return Location(raw) != raw }

// Location is a URL without that parameter.
func Location(raw string) string {
	at, query, _ := strings.Cut(raw, "?")
	all := strings.Split(query, "&")
	if !slices.Contains(all, consistent) {
		return raw
	}
	rest := slices.DeleteFunc(all, func(parameter string) bool { return parameter == consistent })
	return strings.TrimSuffix(at+"?"+strings.Join(rest, "&"), "?")
}
