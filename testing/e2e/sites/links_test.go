package sites

import (
	"os"
	"testing"
	"time"

	"twok/testing/lab/network"
)

// onEachProfile runs a subtest for each link profile. watch is how long it watches its cluster.
func onEachProfile(t *testing.T, test func(t *testing.T, profile string, watch time.Duration)) {
	text := os.Getenv("TWOK_LINKS_FOR")
	if text == "" {
		t.Skip("make check STEP=test-links runs this")
	}
	watch, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("TWOK_LINKS_FOR: %v", err)
	}
	for _, profile := range network.ProfileNames() {
		t.Run(profile, func(t *testing.T) {
			if network.Alone(t) {
				test(t, profile, watch)
			}
		})
	}
}
