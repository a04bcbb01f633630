package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"

	"twok/internal/connect"
	"twok/internal/etcd/membership"
)

var (
	// ErrFutureRevision: the member has not got this revision yet; try again.
	ErrFutureRevision = errors.New("the member does not have this revision yet")
	// ErrCompacted: the revision is gone at this member; take a newer one.
	ErrCompacted = errors.New("the revision was compacted")
	// ErrOtherCluster: the member belongs to another cluster.
	ErrOtherCluster = errors.New("the member belongs to another cluster")
	// errDialledOnce: the connection of Once was lost.
	errDialledOnce = errors.New("the connection was lost and is not redialed")
)

// Dialer reaches members. Nil TLS configurations mean plain text.
type Dialer struct {
	ClientTLS *tls.Config // for client ports
	PeerTLS   *tls.Config // for peer ports, with the peer certificate
	// ClientRoots and PeerRoots return the CAs for each connection, so that a changed file is
	// noticed. They are not called for plain text. Nil: the CAs of ClientTLS and PeerTLS.
	ClientRoots, PeerRoots func() *x509.CertPool
	// Login is for client ports with authentication by password. Nil: nobody logs in.
	Login *Login

	peers atomic.Pointer[http.Client]
}

// fastReconnect reconnects soon: a member that comes back is noticed within a tick or two.
var fastReconnect = grpc.WithConnectParams(grpc.ConnectParams{
	Backoff: backoff.Config{
		BaseDelay: 50 * time.Millisecond, Multiplier: 1.2, MaxDelay: 200 * time.Millisecond,
	},
	MinConnectTimeout: connect.Timeout,
})

// Client is a client of the members at these client URLs. It does not connect
// before its first call. The caller closes it.
func (d *Dialer) Client(urls ...string) (*clientv3.Client, error) {
	return d.client(urls, fastReconnect, grpc.WithContextDialer(dial))
}

// Once is a client whose single connection is dialled now or never: after its
// loss every call fails instead of reaching whoever listens there by then (P14).
func (d *Dialer) Once(url string) (*clientv3.Client, error) {
	var dialled atomic.Bool
	once := func(ctx context.Context, addr string) (net.Conn, error) {
		if dialled.Swap(true) {
			return nil, errDialledOnce
		}
		return dial(ctx, addr)
	}
	return d.client([]string{url}, grpc.WithContextDialer(once))
}

// dial connects to an address as gRPC gives it.
func dial(ctx context.Context, addr string) (net.Conn, error) {
	if path, ok := strings.CutPrefix(addr, "unix:"); ok {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(path, "//"))
	}
	return connect.Dial(ctx, addr)
}

func (d *Dialer) client(urls []string, opts ...grpc.DialOption) (*clientv3.Client, error) {
	if d.Login != nil {
		opts = append(opts, d.loginOptions(urls)...)
	}
	return d.anonymous(urls, opts...)
}

func (d *Dialer) anonymous(urls []string, opts ...grpc.DialOption) (*clientv3.Client, error) {
	if len(urls) == 0 {
		return nil, errors.New("no client URL is known")
	}
	opts = append(opts, grpc.WithNoProxy()) // HTTPS_PROXY is meant for the arbiter's store
	// etcd's client goes by the scheme of the first URL. A member may have plain ports too.
	if d.ClientTLS != nil && d.ClientRoots != nil && !strings.HasPrefix(urls[0], "http://") {
		creds := reloadingCredentials{d.ClientTLS, d.ClientRoots, credentials.NewTLS(d.ClientTLS)}
		opts = append(opts, grpc.WithTransportCredentials(creds))
	}
	c, err := clientv3.New(clientv3.Config{
		Endpoints: urls, TLS: d.ClientTLS, Logger: zap.NewNop(), DialOptions: opts,
		// A retry would hide an outcome; the callers read the state again instead (F6).
		MaxUnaryRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("etcd client for %s: %w", strings.Join(urls, ","), err)
	}
	return c, nil
}

func (d *Dialer) http() *http.Client {
	if c := d.peers.Load(); c != nil {
		return c
	}
	// net/http goes on connecting after a request has ended, so both steps need a limit of their own.
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		return d.peerDialer(addr).DialContext(ctx, network, addr)
	}
	t := &http.Transport{
		TLSClientConfig: d.PeerTLS, MaxIdleConnsPerHost: 4, IdleConnTimeout: time.Minute,
		DialContext: dial, TLSHandshakeTimeout: connect.Timeout,
	}
	if d.PeerTLS != nil && d.PeerRoots != nil {
		t.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			secure := &tls.Dialer{NetDialer: d.peerDialer(addr), Config: WithRoots(d.PeerTLS, d.PeerRoots)}
			return secure.DialContext(ctx, network, addr)
		}
	}
	c := &http.Client{Transport: t}
	if d.peers.CompareAndSwap(nil, c) {
		return c
	}
	return d.peers.Load()
}

func (d *Dialer) peerRequest(ctx context.Context, method, url, path string, body []byte,
	header http.Header) ([]byte, int, error) {
	target := strings.TrimSuffix(url, "/") + path
	req, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(body))
	if err != nil {
		return nil, 0, fmt.Errorf("peer port %s: %w", url, err)
	}
	maps.Copy(req.Header, header)
	resp, err := d.http().Do(req)
	if err != nil {
		return nil, 0, fmt.Errorf("peer port: %w", err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, resp.StatusCode, fmt.Errorf("peer port %s%s: %w", url, path, err)
	}
	return b, resp.StatusCode, nil
}

func (d *Dialer) getOK(ctx context.Context, url, path string, into any) error {
	b, code, err := d.peerRequest(ctx, http.MethodGet, url, path, nil, nil)
	if err != nil {
		return err
	}
	if code != http.StatusOK {
		return fmt.Errorf("peer port %s%s: HTTP status %d: %s", url, path, code, bytes.TrimSpace(b))
	}
	if into == nil {
		return nil
	}
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("peer port %s%s: %w", url, path, err)
	}
	return nil
}

// Probe asks a peer port as etcd's own peers do; a bare connect would fill its log.
func (d *Dialer) Probe(ctx context.Context, peerURL string) error {
	return d.getOK(ctx, peerURL, "/raft/probing", nil)
}

// PeerVersion returns the server's and the cluster's version, such as "3.6.16" and "3.6.0", from a
// peer URL. The latter is "not_decided" while there is none. etcd answers without a leader.
func (d *Dialer) PeerVersion(ctx context.Context, url string) (server, cluster string, err error) {
	var v struct {
		Server  string `json:"etcdserver"`
		Cluster string `json:"etcdcluster"`
	}
	err = d.getOK(ctx, url, "/version", &v)
	return v.Server, v.Cluster, err
}

// ServerVersion is the first result of PeerVersion, in the form that First takes.
func (d *Dialer) ServerVersion(ctx context.Context, url string) (string, error) {
	server, _, err := d.PeerVersion(ctx, url)
	return server, err
}

// Member is a member as its list shows it.
type Member struct {
	ID         uint64   `json:"id"`
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
	Learner    bool     `json:"isLearner"`
}

// Listed is a member list as etcd's client returns it, with Dialable client URLs.
func Listed(list []*pb.Member) []Member {
	ms := make([]Member, 0, len(list))
	for _, m := range list {
		ms = append(ms, Member{ID: m.ID, Name: m.Name, Learner: m.IsLearner,
			PeerURLs: m.PeerURLs, ClientURLs: Dialable(m.ClientURLs, m.PeerURLs)})
	}
	return ms
}

// PeerMembers reads the member list from a peer port: for addresses only (invariant 3).
// Its client URLs are Dialable.
func (d *Dialer) PeerMembers(ctx context.Context, peerURL string) ([]Member, error) {
	var ms []Member
	if err := d.getOK(ctx, peerURL, "/members", &ms); err != nil {
		return nil, err
	}
	for i, m := range ms {
		ms[i].ClientURLs = Dialable(m.ClientURLs, m.PeerURLs)
	}
	return ms, nil
}

// Hash is a key-space hash. Two are comparable only at the same revision and
// the same compact revision.
type Hash struct {
	Hash            uint32 `json:"hash"`
	CompactRevision int64  `json:"compact_revision"`
	Revision        int64  `json:"hash_revision"`
}

// HashKV reads the hash at a revision from a peer port; learners answer too.
// ErrFutureRevision: not there yet. ErrCompacted, ErrOtherCluster: as named.
func (d *Dialer) HashKV(ctx context.Context, peerURL string, cluster uint64,
	revision int64) (Hash, error) {
	id := strconv.FormatUint(cluster, 16)
	h := http.Header{"Content-Type": {"application/json"}, "X-Etcd-Cluster-Id": {id}}
	body := fmt.Appendf(nil, `{"revision":%d}`, revision)
	b, code, err := d.peerRequest(ctx, http.MethodGet, peerURL, "/members/hashkv", body, h)
	if err != nil {
		return Hash{}, err
	}
	text := string(bytes.TrimSpace(b))
	switch {
	case code == http.StatusOK:
		var hash Hash
		if err := json.Unmarshal(b, &hash); err != nil {
			return Hash{}, fmt.Errorf("hash at %s: %w", peerURL, err)
		}
		return hash, nil
	case code == http.StatusPreconditionFailed:
		return Hash{}, fmt.Errorf("hash at %s: %w", peerURL, ErrOtherCluster)
	case strings.Contains(text, "future revision"):
		return Hash{}, fmt.Errorf("hash at %s, revision %d: %w", peerURL, revision, ErrFutureRevision)
	case strings.Contains(text, "compacted"):
		return Hash{}, fmt.Errorf("hash at %s, revision %d: %w", peerURL, revision, ErrCompacted)
	}
	return Hash{}, fmt.Errorf("hash at %s: HTTP status %d: %s", peerURL, code, text)
}

// Status asks the member over the client's own connection; the client's Status
// would dial another one for each call.
func Status(ctx context.Context, c *clientv3.Client) (*pb.StatusResponse, error) {
	return pb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
}

// Minor turns "3.6.16" into 3<<16|6; zero if that is not a version.
func Minor(v string) uint32 {
	parts := strings.SplitN(v, ".", 3)
	if len(parts) < 2 {
		return 0
	}
	major, err1 := strconv.ParseUint(parts[0], 10, 15)
	minor, err2 := strconv.ParseUint(parts[1], 10, 16)
	if err1 != nil || err2 != nil {
		return 0
	}
	return uint32(major)<<16 | uint32(minor)
}

// Configuration is a member list without its client URLs.
func Configuration(list []Member) []membership.Member {
	ms := make([]membership.Member, 0, len(list))
	for _, m := range list {
		c := membership.Member{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, Learner: m.Learner}
		ms = append(ms, c)
	}
	return ms
}
