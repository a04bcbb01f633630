package links

import (
	"context"
	"os"
	"testing"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/network"
)

func TestMain(m *testing.M) {
	os.Exit(cluster.Main(m, func(ctx context.Context) (err error) {
		if withKubernetes() {
			_, err = lab.KubeAPIServer(ctx, os.Stderr)
		}
		return err
	}))
}

func withKubernetes() bool { return os.Getenv("TWOK_KUBERNETES") != "" }

// onEachProfile runs a subtest for each link profile. watch is how long it watches its cluster.
func onEachProfile(t *testing.T, test func(t *testing.T, profile string, watch time.Duration)) {
	text := os.Getenv("TWOK_LINKS_FOR")
	if text == "" {
		t.Skip("make test-links runs this")
	}
	watch, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("TWOK_LINKS_FOR: %v", err)
	}
	for _, profile := range network.ProfileNames() {
		t.Run(profile, func(t *testing.T) { test(t, profile, watch) })
	}
}
