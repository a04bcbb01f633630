package proxy

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"twok/testing/lab"
)

func (s *testProxy) shows(addr string, state HealthState, detail string) {
	s.t.Helper()
	s.until(addr+" is "+string(state)+" "+detail, func(st Status) bool {
		return slices.ContainsFunc(st.Servers, func(u UpstreamStatus) bool {
			return u.Address == addr && u.State == state && strings.Contains(u.Detail, detail)
		})
	})
}

// With --enable-v2, etcd 3.5 has neither /readyz nor /livez.
func TestMembersWithoutReadyz(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	for _, name := range []string{"anonymous", "passwords"} {
		t.Run(name, func(t *testing.T) {
			c := startTrio(t, "3.5", nil, "--enable-v2")
			if name == "passwords" {
				c.enableAuth()
			}
			p := start(t, c.config())
			if r := Check(t.Context(), c.config(), p.listen); !r.OK {
				t.Fatalf("check: %+v", r)
			}
			p.uses(c.addr(0))
			url := "http://" + p.listen.String()
			c.must(lab.PutV2(lab.Context(t), url, "leader"))

			c.members[0].Kill()
			p.until("it uses another member", func(st Status) bool {
				return st.Ready && st.Current != c.addr(0)
			})
			c.must(lab.CheckV2(lab.Context(t), url, []string{"leader"}))

			c.members[1].Kill()
			p.shows(c.addr(2), Stuck, "no quorum")
			c.members[0].Start()
			p.shows(c.addr(0), Ready, "")
			p.shows(c.addr(2), Ready, "")
		})
	}
}

// A peer port has no /readyz either.
func TestPeerPortIsWrong(t *testing.T) {
	t.Parallel()
	for _, minor := range lab.Versions() {
		c := &trio{t, lab.NewNodes(t, minor, 1)}
		c.start(0)
		listen := netip.MustParseAddrPort(lab.FreeAddress(t))
		got := Check(t.Context(), configOf(t, c.members[0].PeerURL), listen).Servers[0]
		if got.State != Wrong || !strings.Contains(got.Detail, "peer port") {
			t.Errorf("etcd %s: %+v", minor, got)
		}
	}
}

// As /readyz does, the probe fails on a learner and on a corrupt member, and not on a full one. It
// appends nothing to the log.
func TestChecksInPlaceOfReadyz(t *testing.T) {
	lab.Long(t)
	t.Parallel()
	c := &trio{t, lab.NewNodes(t, "3.5", 2, "--enable-v2")}
	voter, learner := c.members[0], c.members[1]
	voter.Initial = []lab.Member{voter.Member}
	c.start(0)
	c.awaitClusterVersion()
	lab.AddMember(t, voter.Client(), learner.PeerURL, true)
	learner.Joins = true
	learner.Start()
	p := start(t, configOf(t, voter.ClientURL+","+learner.ClientURL))
	p.shows(c.addr(1), Failing, "learner")

	ctx, etcd := lab.Context(t), pb.NewMaintenanceClient(voter.Client().ActiveConnection())
	expect := func(want HealthState, detail string) {
		t.Helper()
		r := Check(ctx, configOf(t, voter.ClientURL), netip.MustParseAddrPort(lab.FreeAddress(t)))
		if got := r.Servers[0]; got.State != want || !strings.Contains(got.Detail, detail) {
			t.Errorf("%+v, want %s %s", got, want, detail)
		}
	}
	before, err := etcd.Status(ctx, &pb.StatusRequest{})
	c.must(err)
	expect(Ready, "")
	after, err := etcd.Status(ctx, &pb.StatusRequest{})
	c.must(err)
	if after.RaftIndex != before.RaftIndex {
		t.Errorf("the log has grown from %d to %d", before.RaftIndex, after.RaftIndex)
	}
	raise := func(alarm pb.AlarmType) {
		_, err := etcd.Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE,
			MemberID: before.Header.MemberId, Alarm: alarm})
		c.must(err)
	}
	raise(pb.AlarmType_NOSPACE)
	expect(Ready, "")
	raise(pb.AlarmType_CORRUPT)
	expect(Failing, "CORRUPT")
}
