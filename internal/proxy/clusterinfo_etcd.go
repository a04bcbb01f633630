package proxy

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpctls "google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// etcdClient asks a member for its cluster info. That takes gRPC at the client port, because no
// HTTP route that every member has shows the cluster ID. It also probes a member without /readyz.
type etcdClient struct {
	to   HostPort
	addr string

	conn   *grpc.ClientConn
	id     identity // that conn was made with
	denied bool     // etcd's authentication refuses the status
}

// open begins to connect, and does not wait.
func (e *etcdClient) open(id identity) (err error) {
	if e.conn != nil && e.id == id {
		return nil
	}
	e.close()
	secure := insecure.NewCredentials()
	if e.to.TLS {
		if id.noRoots {
			return errNoAuthority
		}
		cfg := id.config(e.to.Host)
		cfg.NextProtos = nil
		secure = grpctls.NewTLS(cfg)
	}
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return dialProbe(ctx, addr) }
	e.conn, err = grpc.NewClient("passthrough:///"+e.addr, grpc.WithTransportCredentials(secure),
		grpc.WithContextDialer(dial), grpc.WithUserAgent("twok-proxy"))
	if err == nil {
		e.id = id
		e.conn.Connect()
	}
	return err
}

func (e *etcdClient) close() {
	if e.conn != nil {
		_ = e.conn.Close() // it fails only if it is closed
	}
	e.conn = nil
	e.denied = false
}

func (e *etcdClient) clusterInfo(ctx context.Context, id identity) (clusterInfo, error) {
	if err := e.open(id); err != nil {
		return clusterInfo{}, err
	}
	if !e.denied {
		st, err := pb.NewMaintenanceClient(e.conn).Status(ctx, &pb.StatusRequest{})
		switch {
		case err == nil:
			p := clusterInfoOf(st.GetHeader())
			// Each revision takes an entry of the log, unless it came from a snapshot.
			p.newlyFounded = st.RaftTerm <= 2 && uint64(p.revision) <= st.RaftIndex
			p.neverShared = p.newlyFounded && !e.wasShared(ctx)
			return p, nil
		case isDenial(err):
			e.denied = true
		default:
			return clusterInfo{}, err
		}
	}
	header, err := e.watchHeader(ctx)
	return clusterInfoOf(header), err
}

// pairTokenKey is the key that the agents write into each pair.
const pairTokenKey = "/twok/pair"

// wasShared says whether something shows that this is not one member on a new disk: a second
// member, the token of a pair, or authentication. A pair in its first term may be down to one
// member by a hand-over.
func (e *etcdClient) wasShared(ctx context.Context) bool {
	list, err := pb.NewClusterClient(e.conn).MemberList(ctx, &pb.MemberListRequest{})
	if len(list.GetMembers()) > 1 || isDenial(err) {
		return true
	}
	token, err := pb.NewKVClient(e.conn).Range(ctx,
		&pb.RangeRequest{Key: []byte(pairTokenKey), Serializable: true, CountOnly: true})
	return token.GetCount() > 0 || isDenial(err)
}

// isDenial says whether etcd's authentication has refused a call.
func isDenial(err error) bool {
	return slices.Contains([]codes.Code{codes.InvalidArgument, codes.FailedPrecondition,
		codes.PermissionDenied, codes.Unauthenticated}, status.Code(err))
}

// watchHeader is for a cluster with authentication, for which the probes have no password. etcd
// refuses their watch too, but that refusal has the header of every response.
func (e *etcdClient) watchHeader(ctx context.Context) (*pb.ResponseHeader, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(e.conn).Watch(ctx)
	if err != nil {
		return nil, err
	}
	create := &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte("/twok")},
	}
	sendErr := stream.Send(&pb.WatchRequest{RequestUnion: create})
	resp, err := stream.Recv() // it has the cause of a failed Send
	if err != nil {
		return nil, errors.Join(err, sendErr)
	}
	return resp.GetHeader(), nil
}

func clusterInfoOf(h *pb.ResponseHeader) clusterInfo {
	return clusterInfo{
		cluster:  strconv.FormatUint(h.GetClusterId(), 16),
		revision: h.GetRevision(), seniority: h.GetRevision(),
	}
}
