package stores

import (
	"os"

	"twok/arbiter"
)

// Former is the store that a pair has left. The environment's TWOK_ARBITER_* credentials are the
// present store's, so it does not get them.
type Former struct {
	URL       string // empty: there is none
	CAFile    string
	TokenFile string
}

// Open cannot fail: a wrong URL or a missing file is the error of each call.
func (f Former) Open() arbiter.Register {
	vars := map[string]string{envCA: f.CAFile, envTokenFile: f.TokenFile,
		envUseProxy: os.Getenv(envUseProxy)}
	return &later{open: func() (arbiter.Register, error) { return OpenWith(f.URL, vars) }}
}
