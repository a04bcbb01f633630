package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// prebuilt are programs of one release that are not built here. They come from the directory that a
// variable names, else from conda-forge.
type prebuilt struct {
	name, version string
	packages      []string // of conda-forge
	programs      []string
	variable      string
}

var (
	compose = prebuilt{
		name: "docker-compose", version: "2.40.1", variable: "TWOK_COMPOSE_DIR",
		packages: []string{"docker-compose"}, programs: []string{"docker-compose"},
	}
	coreDNS = prebuilt{
		name: "coredns", version: "1.8.4", variable: "TWOK_COREDNS_DIR",
		packages: []string{"coredns"}, programs: []string{"coredns"},
	}
)

// CoreDNS returns the path of CoreDNS: in TWOK_COREDNS_DIR, else in the cache.
func CoreDNS(ctx context.Context, log io.Writer) (string, error) {
	return coreDNS.get(ctx, log, "coredns")
}

// Helm returns the path of Helm: in TWOK_HELM_DIR, else in the cache.
func Helm(ctx context.Context, log io.Writer) (string, error) {
	return prebuilt{name: "helm", version: "4.2.0", variable: "TWOK_HELM_DIR",
		packages: []string{"kubernetes-helm"}, programs: []string{"helm"}}.get(ctx, log, "helm")
}

// Compose returns the path of Docker's plugin: in TWOK_COMPOSE_DIR, else in the cache.
func Compose(ctx context.Context, log io.Writer) (string, error) {
	return compose.get(ctx, log, "docker-compose")
}

// get returns the absolute path of one of the programs, and installs them if that is needed.
func (p prebuilt) get(ctx context.Context, log io.Writer, program string) (string, error) {
	if dir := os.Getenv(p.variable); dir != "" {
		// The tests of each package run in another directory.
		if !filepath.IsAbs(dir) {
			return "", fmt.Errorf("%s=%s: give an absolute path", p.variable, dir)
		}
		if lacks := p.missing(dir); len(lacks) > 0 {
			return "", fmt.Errorf("%s=%s lacks %s; put them there, or unset the variable",
				p.variable, dir, strings.Join(lacks, ", "))
		}
		return filepath.Join(dir, program), nil
	}
	cache, err := CacheDir(p.name)
	if err != nil {
		return "", fmt.Errorf("install %s: %w", p.name, err)
	}
	dir := filepath.Join(cache, p.version)
	bin := filepath.Join(dir, "env", "bin")
	complete := func() bool { return len(p.missing(bin)) == 0 }
	if !complete() {
		fill := func(tmp string) error { return p.fill(ctx, tmp, dir, log) }
		if err := install(ctx, dir, p.name, log, complete, fill); err != nil {
			return "", fmt.Errorf("install %s %s: %w", p.name, p.version, err)
		}
	}
	return filepath.Join(bin, program), nil
}

// missing returns the programs that are not in dir.
func (p prebuilt) missing(dir string) []string {
	return slices.DeleteFunc(slices.Clone(p.programs), func(name string) bool {
		return isProgram(filepath.Join(dir, name))
	})
}

// fill installs the packages into tmp, which becomes dir. The programs do not depend on their path.
func (p prebuilt) fill(ctx context.Context, tmp, dir string, log io.Writer) error {
	otherwise := fmt.Sprintf("set %s to a directory with %s", p.variable, strings.Join(p.programs, ", "))
	if _, err := exec.LookPath("micromamba"); err != nil {
		return fmt.Errorf("%w; install micromamba, or %s", err, otherwise)
	}
	fmt.Fprintf(log, "installing %s %s from conda-forge (once; kept in %s)\n", p.name, p.version, dir)
	env, downloads := filepath.Join(tmp, "env"), filepath.Join(tmp, "mamba")
	argv := []string{
		"env", "CONDA_PKGS_DIRS=" + filepath.Join(downloads, "pkgs"),
		"micromamba", "create", "--yes", "--quiet", "--root-prefix", downloads, "--prefix", env,
		"--override-channels", "--channel", "conda-forge",
	}
	for _, name := range p.packages {
		argv = append(argv, name+"=="+p.version)
	}
	if _, err := command(ctx, tmp, argv...); err != nil {
		return fmt.Errorf("%w\nwithout conda-forge, %s", err, otherwise)
	}
	if lacks := p.missing(filepath.Join(env, "bin")); len(lacks) > 0 {
		return fmt.Errorf("the packages lack %s; %s", strings.Join(lacks, ", "), otherwise)
	}
	return os.RemoveAll(downloads)
}
