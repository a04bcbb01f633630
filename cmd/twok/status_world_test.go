package main

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"twok/arbiter"
	"twok/internal/daemon"
	"twok/internal/pair/agent"
	"twok/internal/pair/failover"
	"twok/testing/lab"
)

// shownSite is what the etcd and the agent of one site answer. TestStatusFromBothSites shows that
// real ones answer so.
type shownSite struct {
	etcd    string // "leads", "alone", "follows", "learner", "no-leader"; empty: it does not run
	errors  []string
	version string
	role    failover.Phase // Starting: the agent does not run
	why     string         // empty: none
	mode    daemon.Mode
}

// shownPair is a pair that stands still, so that twok status can look at it from several places.
type shownPair struct {
	a, b shownSite
	cut  bool
	rec  arbiter.Record
}

var shownIDs = map[string]uint64{"a": 0xa, "b": 0xb}

// shownEtcd answers the three calls of twok status. It has no reports, as beside older agents.
type shownEtcd struct {
	pb.UnimplementedKVServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedClusterServer
	status  *pb.StatusResponse
	members []*pb.Member
}

func (e *shownEtcd) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return e.status, nil
}

func (e *shownEtcd) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: e.status.Header}, nil
}

func (e *shownEtcd) MemberList(context.Context, *pb.MemberListRequest,
) (*pb.MemberListResponse, error) {
	if e.status.IsLearner {
		return nil, rpctypes.ErrGRPCNotSupportedForLearner
	}
	return &pb.MemberListResponse{Header: e.status.Header, Members: e.members}, nil
}

// serve starts what can be reached from a place, and returns the arguments of twok status there.
// Each site has a host of its own on loopback. At the places "a" and "b" the agents listen as in
// the README, so that only the own one answers. From "outside" everything that runs answers.
func (p shownPair) serve(t *testing.T, place string) []string {
	ports, err := lab.Ports(2)
	if err != nil {
		t.Fatal(err)
	}
	client, health := strconv.Itoa(ports[0]), strconv.Itoa(ports[1])
	listen := func(host, port string) net.Listener {
		l, err := net.Listen("tcp", net.JoinHostPort(host, port))
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	const own = "127.0.0.1"
	hosts := map[string]string{"a": "127.0.0.2", "b": "127.0.0.3"}
	member := func(name string) *pb.Member {
		return &pb.Member{ID: shownIDs[name], Name: name,
			ClientURLs: []string{"http://" + hosts[name] + ":" + client}}
	}
	at := place[:1]
	for name, s := range map[string]shownSite{"a": p.a, "b": p.b} {
		etcdAt, agentAt := []string{hosts[name]}, ""
		switch {
		case place == "outside":
			agentAt = hosts[name]
		case at == name:
			etcdAt, agentAt = append(etcdAt, own), own
		case p.cut || place == "record":
			continue
		}
		e, st := s.answers(member(name), member(lab.Other(name)), p.rec)
		for _, host := range etcdAt {
			if s.etcd != "" {
				srv, l := grpc.NewServer(), listen(host, client)
				pb.RegisterMaintenanceServer(srv, e)
				pb.RegisterClusterServer(srv, e)
				pb.RegisterKVServer(srv, e)
				go srv.Serve(l) // it ends with Stop
				t.Cleanup(srv.Stop)
			}
		}
		if agentAt != "" && s.role != failover.Starting {
			srv := &httptest.Server{Listener: listen(agentAt, health), Config: &http.Server{
				Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					if err := json.NewEncoder(w).Encode(st); err != nil {
						t.Error(err)
					}
				})}}
			srv.Start()
			t.Cleanup(srv.Close)
		}
	}
	args := []string{"status", "--timeout", lab.Patience.String(), "--health-listen", own + ":" + health,
		"--endpoints", "http://" + own + ":" + client}
	if place == "outside" {
		args = append(args[:3], "--health-listen", ":"+health,
			"--endpoints", member("a").ClientURLs[0]+","+member("b").ClientURLs[0])
	}
	if place != "b, no arbiter" {
		url, _ := claimStore(t, p.rec)
		args = append(args, "--arbiter", url)
	}
	return args
}

func (s shownSite) answers(me, other *pb.Member, rec arbiter.Record) (*shownEtcd, agent.Status) {
	e := &shownEtcd{members: []*pb.Member{me, other}, status: &pb.StatusResponse{
		Header: &pb.ResponseHeader{ClusterId: 7, MemberId: me.ID}, Version: "3.6.0", Errors: s.errors}}
	st := agent.Status{Name: me.Name, MemberID: arbiter.FormatID(me.ID), Role: s.role.String(),
		Reason: s.why, Generation: rec.Generation, Mode: string(s.mode), Etcd: agent.EtcdStatus{State: "led"},
		Others: []agent.Other{
			{ID: arbiter.FormatID(other.ID), Name: other.Name, ClientURLs: other.ClientURLs}}}
	if s.version != "" {
		e.status.Version = s.version
	}
	switch s.etcd {
	case "leads":
		e.status.Leader = me.ID
	case "alone":
		e.status.Leader, e.members = me.ID, e.members[:1]
	case "follows", "learner":
		e.status.Leader, e.status.IsLearner = other.ID, s.etcd == "learner"
	case "no-leader":
		e.status.Errors = append(e.status.Errors, rpctypes.ErrNoLeader.Error())
		st.Etcd.State = "no-leader"
	default:
		st.Etcd.State = "away"
	}
	st.Leader = arbiter.KnownID(e.status.Leader)
	if s.why == "" {
		st.Reason = failover.None.String()
		st.Armed = s.role == failover.Leading || s.role == failover.Following
	} else if why := failover.None; why.UnmarshalText([]byte(s.why)) == nil {
		st.Remedy = why.Remedy()
	}
	return e, st
}

// shownRecords are made by the core's own functions. The last sign of life in each is so old.
func shownRecords(age time.Duration) (whole, claimed, confirmed, drained arbiter.Record) {
	st := failover.Stamp{Nonce: "n", Now: time.Now().Add(-age).UnixMilli()}
	end := arbiter.Position{Index: 9, Term: 2}
	whole = failover.NoteWhole(failover.Create("r", 7, st), 0xa, 0xb, 5, st)
	claimed = failover.Claim(whole, failover.Data{Member: 0xa, Name: "a", Last: end, Term: 2}, "", st)
	out := failover.TakeOut(failover.Leave(whole, 0xb, "", st), claimed.Survivor, end, st)
	return whole, claimed, failover.Confirm(claimed, claimed.Fork, st),
		failover.Confirm(out, out.Fork, st)
}
