package stores

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"twok/internal/pair/backup/objects"
	"twok/internal/ui"
)

// BackupURLs lists the forms of --backup, for help and hints.
const BackupURLs = `/DIRECTORY`

// BackupEnvironment says where the credentials for --backup come from, for help.
const BackupEnvironment = `A directory needs no credentials.`

// BackupVariables are the names of the variables that only OpenBackup reads.
func BackupVariables() []string { return nil }

// OpenBackup opens the place that the value of --backup names. Nothing is sent. Its error has a
// remedy and an exit code.
func OpenBackup(rawURL, arbiterURL string) (objects.Store, error) {
	s, err := openDirectory(rawURL)
	if err != nil {
		return nil, ui.Hint(ui.WithCode(fmt.Errorf("--backup: %w", err), ui.ExitUsage),
			"supported URLs: "+BackupURLs)
	}
	return s, nil
}

func openDirectory(raw string) (objects.Store, error) {
	if strings.HasPrefix(Normalize(raw), "file://") {
		u, err := url.Parse(raw)
		if err != nil {
			return nil, parseError(err)
		}
		if u.Host != "" || u.User != nil || strings.ContainsAny(raw, "?#") {
			return nil, errors.New("the form is file:///DIRECTORY, with three slashes and no parameters")
		}
		raw = u.Path
	}
	if !filepath.IsAbs(raw) {
		return nil, errors.New("it is neither an absolute path nor a URL")
	}
	return objects.Dir(filepath.Clean(raw)), nil
}
