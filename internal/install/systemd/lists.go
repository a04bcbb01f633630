package systemd

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"twok/internal/systemdtext"
	"twok/internal/textfile"
)

// ListBefore returns the values that a list such as ExecStop= has when systemd comes to the unit's
// drop-in of this name. It reads the files, because systemctl shows commands without their quotes.
func ListBefore(ctx context.Context, unit, dropIn, key string) ([]string, error) {
	out, err := output(ctx, "systemctl", "show", "--property=FragmentPath,DropInPaths", unit)
	if err != nil {
		return nil, err
	}
	p := systemdtext.ParseProperties(out)
	values, err := listBefore(p.Get("FragmentPath"), strings.Fields(p.Get("DropInPaths")), dropIn, key)
	if err != nil {
		return nil, fmt.Errorf("read %s= of %s: %w; run systemctl daemon-reload", key, unit, err)
	}
	return values, nil
}

func listBefore(fragment string, dropIns []string, name, key string) (values []string, err error) {
	files := []string{fragment}
	for _, path := range dropIns {
		if filepath.Base(path) < name { // systemd reads them in this order, whatever their directory
			files = append(files, path)
		}
	}
	for _, path := range files {
		text, err := textfile.Read(path)
		if err != nil {
			return nil, err
		}
		for _, value := range ParseUnit(text).assignments(key) {
			values = append(values, value)
			if value == "" {
				values = nil
			}
		}
	}
	return values, nil
}

func (u *Unit) assignments(key string) (values []string) {
	for _, line := range u.lines {
		if name, value, ok := strings.Cut(line, "="); ok && strings.TrimSpace(name) == key {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}
