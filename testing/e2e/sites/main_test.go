package sites

import (
	"context"
	"os"
	"testing"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m, download)) }

func withKubernetes() bool { return os.Getenv("TWOK_KUBERNETES") != "" }

func download(ctx context.Context) (err error) {
	if lab.IsBenchmarking() {
		_, err = lab.HAProxy(ctx, os.Stderr)
	}
	if err == nil && withKubernetes() {
		_, err = lab.KubeAPIServer(ctx, os.Stderr)
	}
	return err
}
