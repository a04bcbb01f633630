package stores

import (
	"net/url"
	"path/filepath"
)

// SameService says whether the same credentials are for both URLs, as for two buckets of one
// service. It is false for a directory.
func SameService(a, b string) bool {
	a, b = Normalize(a), Normalize(b)
	return a != "" && BackupDirectory(a) == "" && service(a) == service(b)
}

// BackupDirectory is the directory that a value of --backup names, or empty.
func BackupDirectory(raw string) string {
	raw = Normalize(raw)
	if u, err := url.Parse(raw); err == nil && u.Scheme == "file" {
		raw = u.Path
	}
	if !filepath.IsAbs(raw) {
		return ""
	}
	return filepath.Clean(raw)
}
