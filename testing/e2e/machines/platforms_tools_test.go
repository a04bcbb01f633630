package machines

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"twok/testing/lab"
)

// with runs a test on the machines of a set-up.
func with(t *testing.T, s setup, test func(*platform)) {
	if alone(t, s.download) {
		test(newPlatform(t, s))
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
