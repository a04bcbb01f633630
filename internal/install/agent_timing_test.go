package install

import (
	"strings"
	"testing"
	"time"

	"twok/internal/install/systemd"
)

func TestDowntimeLines(t *testing.T) {
	shipped, err := systemd.ShippedSettings("systemd/agent.env")
	if err != nil || shipped.Get("TWOK_CLAIM_AFTER") != shippedClaimAfter.String() {
		t.Fatalf("agent.env has another claim-after than %v: %v", shippedClaimAfter, err)
	}
	for _, c := range []struct {
		claimAfter, election time.Duration
		want                 []string // in each line
	}{
		{5, 2, []string{"about 5s:"}},
		{5, 5, []string{"about 5s to 10s:", "--election-timeout 1000"}},
		{20, 5, []string{"about 20s:", "--claim-after 5s", "--election-timeout 1000"}},
	} {
		got := downtimeLines(c.claimAfter*time.Second, c.election*time.Second)
		for i, words := range c.want {
			if len(got) != len(c.want) || !strings.Contains(got[i], words) {
				t.Errorf("%q, want %q", got, c.want)
			}
		}
	}
}
