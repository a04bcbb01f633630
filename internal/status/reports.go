package status

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/agentreport"
	"twok/internal/roundtrip"
)

// The values of Member.AgentSource.
const (
	viaHealthPort = "health-port"
	viaReport     = "report"
)

// addReports describes the members whose health port did not answer by their agents' reports in
// etcd. It asks only an etcd that has a leader, because the read needs a quorum.
func (r memberList) addReports(ctx context.Context, cfg Config) error {
	lacks := func(m Member) bool { return m.agent == nil }
	withLeader := slices.IndexFunc(r, func(m Member) bool {
		return m.etcd != nil && m.etcd.Leader != 0 && len(m.etcd.Members) > 0
	})
	if withLeader < 0 || !slices.ContainsFunc(r, lacks) || (&Pair{Members: r}).voters() != nil {
		return nil
	}
	cfg.Timeout = max(cfg.Timeout, roundtrip.Allowance(r.roundTrip()))
	reports, err := readReports(ctx, cfg, r[withLeader].etcd)
	if err != nil {
		return fmt.Errorf("etcd at %s, for the agents' reports: %s",
			r[withLeader].etcd.URL, unwrapGRPC(err))
	}
	for i, m := range r {
		// The report of a member that was removed stays until its lease expires.
		report, ok := reports[m.ID]
		if ok && lacks(m) && lists(r[withLeader].etcd, m.ID) {
			r[i].report = &report
		}
		r[i].keepsNoReport = !ok
	}
	return nil
}

// roundTrip is the longest one to a member. A read at any member may have to go that way.
func (r memberList) roundTrip() (longest time.Duration) {
	for _, m := range r {
		if m.etcd != nil {
			longest = max(longest, m.etcd.RoundTrip)
		}
	}
	return longest
}

func readReports(ctx context.Context, cfg Config, at *etcdapi.Answer,
) (map[string]agentreport.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, cfg.Timeout)
	defer cancel()
	c, err := cfg.Dialer.Client(at.URL)
	if err != nil {
		return nil, err
	}
	reports, err := agentreport.Read(ctx, c)
	return reports, errors.Join(err, c.Close())
}

// lists says whether an etcd has this member in its list.
func lists(n *etcdapi.Answer, id string) bool {
	return slices.ContainsFunc(n.Members, func(l etcdapi.Member) bool {
		return arbiter.FormatID(l.ID) == id
	})
}

// agentReport is what the member's agent says, at its health port or else in its report; nil:
// nothing.
func (m Member) agentReport() *agentreport.Report {
	if m.agent == nil {
		return m.report
	}
	report := m.agent.Report()
	return &report
}

// hasOutdatedReport says whether the member's report calls it armed in a pair that has ended since.
// A snapshot that was just restored has such a report until its lease expires.
func (m Member) hasOutdatedReport(rec *arbiter.Record) bool {
	if m.report == nil || !m.report.Armed {
		return false
	}
	return m.alone() || rec != nil && m.report.Generation < rec.Generation
}
