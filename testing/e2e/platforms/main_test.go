package platforms

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"twok/testing/lab"
	"twok/testing/lab/fleet"
	"twok/testing/lab/network"
)

// aloneVariable is set in a process that runs a single test.
const aloneVariable = "TWOK_PLATFORM_ALONE"

func TestMain(m *testing.M) {
	if os.Getenv(aloneVariable) == "" {
		os.Exit(lab.RunParallel(m, 3))
	}
	os.Exit(network.RunTests(m, true, func(context.Context) error { return nil }))
}

// with runs a test on the machines of a set-up. A process can have one network only, so each test
// runs in a copy of this program, beside the others.
func with(t *testing.T, s setup, test func(*world)) {
	fleet.Want(t, "test-platforms-full")
	if os.Getenv(aloneVariable) != "" {
		test(newWorld(t, s))
		return
	}
	t.Parallel()
	if err := s.download(t.Context()); err != nil {
		t.Fatal(err)
	}
	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.timeout=15m", "-test.run="+only)
	cmd.Env = append(os.Environ(), aloneVariable+"=1")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	switch {
	case err != nil:
		t.Fatal(err)
	case strings.Contains(string(out), "--- SKIP: "+t.Name()):
		t.SkipNow()
	case !strings.Contains(string(out), "--- PASS: "+t.Name()):
		t.Fatal("the test has not run")
	}
}

// download fills the cache of tools, which cannot be done from within the test's network.
func (s setup) download(ctx context.Context) error {
	_, memberErr := lab.Etcd(ctx, s.minor, os.Stderr)
	_, etcdErr := lab.Etcd(ctx, lab.Minors[len(lab.Minors)-1], os.Stderr)
	var storeErr, dockerErr, composeErr error
	switch s.store {
	case "s3":
		_, storeErr = lab.Versitygw(ctx, os.Stderr)
	case "configmap":
		_, storeErr = lab.KubeAPIServer(ctx, os.Stderr)
	}
	if s.hasDocker() {
		_, dockerErr = dockerFiles(ctx)
		_, composeErr = lab.Compose(ctx, os.Stderr)
	}
	return errors.Join(memberErr, etcdErr, storeErr, dockerErr, composeErr)
}

// dockerFiles is the directory of Debian's unpacked packages.
func dockerFiles(ctx context.Context) (string, error) {
	dockerd, err := lab.Docker(ctx, os.Stderr)
	if err != nil {
		return "", fmt.Errorf("get Docker: %w", err)
	}
	return filepath.Join(filepath.Dir(dockerd), "root"), nil
}
