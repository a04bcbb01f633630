package setting

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"twok/internal/textfile"
)

// notASetting matches Kubernetes' own files, and the copies that editors, package managers and
// people leave beside a file.
var notASetting = regexp.MustCompile(`(?i)^[.#]|~$|^lost\+found$| copy|\(copy\)|` +
	`\.(bak|backup|old|orig|save|new|tmp|swp|rej|rpm[a-z]+|(dpkg|ucf)-[a-z]+)([.-]?[0-9-]+)?$`)

// ReadDir reads a directory of settings. Each file has a flag's name and holds its value, as in a
// mounted ConfigMap. Hidden files and backups are skipped, and so are comment lines.
func ReadDir(dir string) (map[string]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("--config-dir: %w", err)
	}
	files := map[string]string{}
	for _, e := range entries {
		if notASetting.MatchString(e.Name()) {
			continue
		}
		text, err := textfile.Read(filepath.Join(dir, e.Name())) // a symlink, in a ConfigMap's volume
		if err != nil {
			return nil, fmt.Errorf("--config-dir: %w", err)
		}
		files[e.Name()] = strings.TrimSpace(strings.Join(textfile.Entries(text), "\n"))
	}
	return files, nil
}
