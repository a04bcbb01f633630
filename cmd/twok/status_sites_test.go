package main

import (
	"net/url"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/internal/ui"
	"twok/testing/lab"
)

// A real pair, set up as the README says, so that each site reaches its own health port only:
// whole, with an alarm, cut, and drained.
func TestStatusFromBothSites(t *testing.T) {
	lab.Long(t)
	p := lab.StartPair(t, "3.6", func(c *lab.Config) { c.Mode = lab.External })
	p.MoveLeader("a")
	says := func(site string, code int, first string, more ...string) {
		t.Helper()
		s := p.Site(site)
		health, err := url.Parse(s.HealthURL)
		p.Must(err)
		var all string
		defer func() { t.Logf("at %s:\n%s", site, all) }()
		lab.Until(t, site+" says: "+first, func() bool {
			out, errs, got := twok(t, "status", "--client-url", s.ClientURL, "--arbiter", p.Arbiter,
				"--health-listen", health.Host)
			all = out + errs
			if strings.Contains(all, "arbiter claim") {
				t.Fatal("it points to a forced claim")
			}
			for _, words := range more {
				if !strings.Contains(all, words) {
					return false
				}
			}
			return got == code && strings.HasPrefix(out, first)
		})
	}
	for _, site := range lab.Sites {
		says(site, 0, "The pair accepts writes", "If the network partitions now, a takes over.")
	}

	alarms := pb.NewMaintenanceClient(p.Client("a").ActiveConnection())
	for _, kind := range []pb.AlarmType{pb.AlarmType_CORRUPT, pb.AlarmType_NOSPACE} {
		alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: p.ID("b"), Alarm: kind}
		_, err := alarms.Alarm(p.WaitContext(), alarm)
		p.Must(err)
		says("a", ui.ExitError, "etcd refuses writes, because it has a "+kind.String(), "is not protected")
		alarm.Action = pb.AlarmRequest_DEACTIVATE
		_, err = alarms.Alarm(p.WaitContext(), alarm)
		p.Must(err)
	}
	p.WaitForWhole()

	p.CutLink()
	var survivor string
	lab.Until(t, "a claim", func() bool {
		rec, err := p.Record(p.WaitContext())
		survivor = rec.Survivor.Name
		return err == nil && survivor != ""
	})
	loser := lab.Other(survivor)
	says(survivor, ui.ExitError, survivor+" accepts writes alone.")
	says(loser, ui.ExitError, survivor+" took over and, according to the record, accepted writes",
		"stopped-on-loss")
	p.HealLink()
	p.WaitForWhole()

	if _, errs, code := twok(t, "drain", "--arbiter", p.Arbiter, "--endpoints", p.Site("a").ClientURL,
		"b"); code != 0 {
		t.Fatalf("drain: exit %d, %s", code, errs)
	}
	for _, site := range lab.Sites {
		says(site, 0, "a accepts writes alone, because the other member is drained.", "no: drained")
	}
}
