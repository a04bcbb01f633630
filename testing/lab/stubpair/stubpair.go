package stubpair

import (
	"bytes"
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
	"twok/internal/release"
	"twok/testing/lab"
)

// Site is what the etcd and the agent of one site answer.
type Site struct {
	Etcd   string // "leads", "alone", "follows", "learner", "no-leader"; empty: it does not run
	Errors []string
	Role   failover.Phase // Starting: the agent does not run
	Why    string         // the agent's reason; empty: none
	Mode   daemon.Mode

	ClaimAfterMS, ClaimWaitMS int64
}

// Pair is both sites and the record.
type Pair struct {
	A, B Site
	Cut  bool // the sites do not reach each other
	Rec  arbiter.Record
}

// Addresses are the values of the flags with these names.
type Addresses struct {
	Endpoints    []string
	HealthListen string
	Arbiter      string // empty: none
}

var ids = map[string]uint64{"a": 0xa, "b": 0xb}

// etcdServer answers the three calls of twok status. It has no reports, as beside older agents.
type etcdServer struct {
	pb.UnimplementedKVServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedClusterServer
	status  *pb.StatusResponse
	members []*pb.Member
}

func (e *etcdServer) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return e.status, nil
}

func (e *etcdServer) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: e.status.Header}, nil
}

func (e *etcdServer) MemberList(context.Context, *pb.MemberListRequest,
) (*pb.MemberListResponse, error) {
	if e.status.IsLearner {
		return nil, rpctypes.ErrGRPCNotSupportedForLearner
	}
	return &pb.MemberListResponse{Header: e.status.Header, Members: e.members}, nil
}

// Serve starts what can be reached from a place, and returns the addresses to use there.
// Each site has a host of its own on loopback. At the places "a" and "b" the agents listen as in
// the README, so that only the own one answers. From "outside" everything that runs answers. "b, no
// arbiter" is b without the store, and from "record" only the store is reached.
func (p Pair) Serve(t *testing.T, place string) Addresses {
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
		return &pb.Member{ID: ids[name], Name: name,
			ClientURLs: []string{"http://" + hosts[name] + ":" + client}}
	}
	at := place[:1]
	for name, s := range map[string]Site{"a": p.A, "b": p.B} {
		etcdAt, agentAt := []string{hosts[name]}, ""
		switch {
		case place == "outside":
			agentAt = hosts[name]
		case at == name:
			etcdAt, agentAt = append(etcdAt, own), own
		case p.Cut || place == "record":
			continue
		}
		e, st := s.answers(member(name), member(lab.Other(name)), p.Rec)
		for _, host := range etcdAt {
			if s.Etcd != "" {
				srv, l := grpc.NewServer(), listen(host, client)
				pb.RegisterMaintenanceServer(srv, e)
				pb.RegisterClusterServer(srv, e)
				pb.RegisterKVServer(srv, e)
				go srv.Serve(l) // it ends with Stop
				t.Cleanup(srv.Stop)
			}
		}
		if agentAt != "" && s.Role != failover.Starting {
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
	addresses := Addresses{HealthListen: own + ":" + health, Endpoints: []string{"http://" + own + ":" + client}}
	if place == "outside" {
		addresses.HealthListen = ":" + health
		addresses.Endpoints = []string{member("a").ClientURLs[0], member("b").ClientURLs[0]}
	}
	if place != "b, no arbiter" {
		addresses.Arbiter = serveRecord(t, p.Rec)
	}
	return addresses
}

// serveRecord starts a store that holds the record, and returns its URL.
func serveRecord(t *testing.T, rec arbiter.Record) string {
	data, err := arbiter.Encode(rec)
	if err != nil {
		t.Fatal(err)
	}
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("the record is only to be read, and gets a %s", r.Method)
		}
		w.Header().Set("ETag", `"1"`)
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
	}))
	t.Cleanup(store.Close)
	return store.URL + "/pair"
}

func (s Site) answers(me, other *pb.Member, rec arbiter.Record) (*etcdServer, agent.Status) {
	e := &etcdServer{members: []*pb.Member{me, other}, status: &pb.StatusResponse{
		Header: &pb.ResponseHeader{ClusterId: 7, MemberId: me.ID}, Version: "3.6.0", Errors: s.Errors}}
	st := agent.Status{Name: me.Name, MemberID: arbiter.FormatID(me.ID), Role: s.Role.String(),
		Reason: s.Why, Generation: rec.Generation, Mode: string(s.Mode), Etcd: agent.EtcdStatus{State: "led"},
		Version: release.Version, ClaimAfterMS: s.ClaimAfterMS, ClaimWaitMS: s.ClaimWaitMS,
		Others: []agent.Other{
			{ID: arbiter.FormatID(other.ID), Name: other.Name, ClientURLs: other.ClientURLs}}}
	switch s.Etcd {
	case "leads":
		e.status.Leader = me.ID
	case "alone":
		e.status.Leader, e.members = me.ID, e.members[:1]
	case "follows", "learner":
		e.status.Leader, e.status.IsLearner = other.ID, s.Etcd == "learner"
	case "no-leader":
		e.status.Errors = append(e.status.Errors, rpctypes.ErrNoLeader.Error())
		st.Etcd.State = "no-leader"
	default:
		st.Etcd.State = "away"
	}
	st.Leader = arbiter.KnownID(e.status.Leader)
	if s.Why == "" {
		st.Reason = failover.None.String()
		st.Armed = s.Role == failover.Leading || s.Role == failover.Following
	} else if why := failover.None; why.UnmarshalText([]byte(s.Why)) == nil {
		st.Remedy = why.Remedy()
	}
	return e, st
}

// Records are made by the core's own functions. The last sign of life in each is so old.
func Records(age time.Duration) (whole, claimed, confirmed, drained arbiter.Record) {
	st := failover.Stamp{Nonce: "n", Now: time.Now().Add(-age).UnixMilli()}
	end := arbiter.Position{Index: 9, Term: 2}
	whole = failover.NoteWhole(failover.Create("r", 7, st), 0xa, 0xb, 5, st)
	claimed = failover.Claim(whole, failover.Data{Member: 0xa, Name: "a", Last: end, Term: 2}, "", st)
	out := failover.DrainClaim(failover.Leave(whole, 0xb, "", st), claimed.Survivor, end, st)
	return whole, claimed, failover.Confirm(claimed, claimed.Fork, st),
		failover.Confirm(out, out.Fork, st)
}
