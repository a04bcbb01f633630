package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"twok/internal/pair/member"
	"twok/testing/lab"
)

// etcd's own hash stops the survivor's writes. A large database is hashed only if the survivor's agent
// gives no digest or the digests differ, and then once.
func TestLargeDatabaseIsComparedByDigests(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := start(t, minor, external, func(c *lab.Config) { c.AgentFlags = append(c.AgentFlags, "--min-run", "4s") })
		survivor := p.LeaderSite()
		loser := p.Site(lab.Other(survivor))
		cl := p.Client(survivor)
		for i := range 20 {
			_, err := cl.Put(p.WaitContext(), fmt.Sprint("/large/", i), strings.Repeat("v", 1<<20))
			p.Must(err)
		}
		_, err := cl.Put(p.WaitContext(), "/history", "right")
		p.Must(err)
		_, err = cl.Delete(p.WaitContext(), "/history")
		p.Must(err)
		rejoin := func(what string, wantHashes float64, meanwhile, until func()) {
			p.Must(loser.Kill())
			p.WaitForWrite("a write by the survivor")
			p.confirmed()
			meanwhile()
			p.Must(loser.Start())
			until()
			// The takeover has restarted the survivor's etcd, and with it this count.
			if got := p.metric(p.Site(survivor).ClientURL, "etcd_mvcc_hash_rev_duration_seconds_count"); got != wantHashes {
				t.Errorf("%s: the survivor has hashed %v times, want %v", what, got, wantHashes)
			}
		}
		rejoin("two agents", 0, func() {}, func() { p.WaitForWhole() })
		rejoin("the survivor's agent is stopped", 1, p.Site(survivor).StopAgent, func() { p.role(loser.Name, "following") })
		p.Must(p.Site(survivor).StartAgent())
		p.wholeAndAudited()
		plant := func() { p.Must(lab.AlterValue(member.DBPath(loser.DataDir), "/history")) }
		rejoin("a difference in the history", 1, plant, func() {
			p.reason(loser.Name, "hash-differs")
			time.Sleep(4 * time.Second) // for more comparisons
			p.reason(loser.Name, "hash-differs")
		})
	})
}
