package install

import (
	"fmt"
	"time"

	"twok/internal/daemon/setting"
	"twok/internal/pair/agent"
)

// sayDowntime is for an etcd with a longer election timeout than its default, because the manual's
// figures do not hold there.
func (in *installation) sayDowntime() {
	claimAfter := agent.Defaults().ClaimAfter
	if d, err := setting.ParseDuration(in.get("claim-after")); err == nil {
		claimAfter = d
	}
	if in.election > time.Second {
		in.next = append(in.next, downtimeLines(claimAfter, in.election)...)
	}
}

// downtimeLines say how long writes stop. etcd notices a lost member after one to two election
// timeouts, and no agent claims before that.
func downtimeLines(claimAfter, election time.Duration) []string {
	least, most := max(claimAfter, election), max(claimAfter, 2*election)
	downtime := fmt.Sprintf("%v to %v", least, most)
	if least == most {
		downtime = least.String()
	}
	lines := []string{fmt.Sprintf("When a site is lost, writes stop for about %s: claim-after is %v, "+
		"and etcd's election timeout is %v.", downtime, claimAfter, election)}
	if shortest := max(shippedClaimAfter, election); claimAfter > shortest {
		lines = append(lines,
			fmt.Sprintf("--claim-after %v on both members would shorten that.", shortest))
	}
	if 2*election > shippedClaimAfter {
		lines = append(lines, fmt.Sprintf("For %v, run etcd with --election-timeout 1000 and "+
			"--heartbeat-interval 100: docs/tasks/claim-after.md#slow-timers.", shippedClaimAfter))
	}
	return lines
}

// shippedClaimAfter is that of agent.env.
const shippedClaimAfter = 5 * time.Second
