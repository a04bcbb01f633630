package main

import (
	"crypto/x509"
	"os"
	"os/exec"
	"testing"
)

// TestRootsWithoutASystem: on a machine without certificates the program has those of public
// authorities, so that an arbiter in S3 or behind a public certificate works in an empty image.
func TestRootsWithoutASystem(t *testing.T) {
	const mark = "TWOK_TEST_ROOTS"
	if os.Getenv(mark) != "" {
		pool, err := x509.SystemCertPool()
		if err != nil || pool.Equal(x509.NewCertPool()) {
			t.Errorf("no authorities: %v", err)
		}
		return
	}
	for _, file := range []string{"/nonexistent", os.DevNull, t.TempDir()} {
		cmd := exec.Command(os.Args[0], "-test.run=^TestRootsWithoutASystem$")
		cmd.Env = append(os.Environ(), mark+"=1", "SSL_CERT_FILE="+file, "SSL_CERT_DIR=/nonexistent")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", file, err, out)
		}
	}
}
