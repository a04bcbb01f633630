package lab

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
)

// PostgreSQL returns the directory into which Debian's server and its clients are unpacked, as for
// [Lighttpd], and their major version.
func PostgreSQL(ctx context.Context, log io.Writer) (root, major string, err error) {
	out, err := command(ctx, "", "apt-cache", "depends", "postgresql")
	_, rest, found := strings.Cut(string(out), "Depends: postgresql-")
	if err != nil {
		return "", "", fmt.Errorf("%w; run apt-get update", err)
	} else if !found {
		return "", "", fmt.Errorf("the package postgresql names no server: %s", out)
	}
	major, _, _ = strings.Cut(rest, "\n")
	bin, err := debian{name: "postgres", versionFlag: "-V",
		packages: []string{"postgresql-" + major, "postgresql-client-" + major},
		path:     "usr/lib/postgresql/" + major + "/bin/postgres"}.get(ctx, log)
	return filepath.Join(filepath.Dir(bin), "root"), major, err
}

// CloudNativePG returns the paths of the pinned operator, and of its release's manifest in Go's
// cache of modules.
func CloudNativePG(ctx context.Context, log io.Writer) (manager, manifest string, err error) {
	const module = "github.com/cloudnative-pg/cloudnative-pg"
	tool := Tool{Name: "cloudnative-pg", Module: "cloudnative-pg", Pins: module,
		Package: module + "/cmd/manager", VersionArgs: "version",
		Ldflags: "-s -w -X " + module + "/pkg/versions.buildVersion="}
	version, _, src, err := tool.locate(ctx)
	if err != nil {
		return "", "", err
	}
	releases, err := goCommand(ctx, src, "list", "-f", "{{.Dir}}", module+"/releases").Output()
	if err != nil {
		return "", "", fmt.Errorf("find the manifests of %s: %w", module, err)
	}
	manager, err = path(ctx, tool, log)
	return manager, filepath.Join(strings.TrimSpace(string(releases)), "cnpg-"+version+".yaml"), err
}
