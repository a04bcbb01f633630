package observe

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"path/filepath"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/preflight"
	"twok/internal/pair/statefile"
)

// Config is what an observer knows of the agent's settings, and all that it may call.
type Config struct {
	preflight.AgentSettings
	Mode        daemon.Mode
	Tick        time.Duration // between two polls
	ArbiterName string

	Etcd etcdprocess.Reader
	// Supervises says that the agent starts etcd, and so never on an empty disk.
	Supervises bool
	Local      Client // of the local etcd
	Dialer     Dialer
	Arbiter    ArbiterReader
	// ReachArbiter connects to the store without reading the record. Nil: the store cannot do that.
	ReachArbiter func(context.Context) error

	Progress func(what string) // is called with what the checks inspect next
	Logger   *zap.Logger
}

// Client reads at one client port of etcd.
type Client interface {
	Get(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error)
	MemberList(context.Context, ...clientv3.OpOption) (*clientv3.MemberListResponse, error)
	Status(context.Context) (*pb.StatusResponse, error)
}

// Ports are the methods of etcdapi.Dialer that only ask.
type Ports interface {
	Probe(ctx context.Context, peerURL string) error
	PeerVersion(ctx context.Context, url string) (server, cluster string, err error)
	ServerVersion(ctx context.Context, url string) (string, error)
	PeerMembers(ctx context.Context, peerURL string) ([]etcdapi.Member, error)
	HasQuorum(ctx context.Context, peerURL string) bool
	Unresponsive(ctx context.Context, clientURL string) bool
	Keys(ctx context.Context, clientURL string) (int64, error)
	Syncs(ctx context.Context, clientURL string) (etcdapi.Syncs, error)
}

// Dialer is the read-only view of an etcdapi.Dialer, whose fields it repeats.
type Dialer struct {
	Ports
	ClientTLS, PeerTLS     *tls.Config
	ClientRoots, PeerRoots func() *x509.CertPool
	LoginIsUntried         func() bool
	// Client opens a client of any member. The caller closes it.
	Client func(url string) (Client, io.Closer, error)
}

// ArbiterReader is an arbiter.Register without its compare-and-swap.
type ArbiterReader interface {
	Read(context.Context) ([]byte, arbiter.Version, error)
}

// SiteStore is the part of the state file that holds what was observed. The agent's own claim and
// the generations are out of its reach.
type SiteStore interface {
	Site() statefile.Site
	UpdateSite(func(*statefile.Site) bool) error
}

func (c Config) walDir() string { return filepath.Join(c.DataDir, "member", "wal") }

// MemberTimeout is for a call to the other member. It leaves room for a new connection with TLS,
// several round trips of 200 ms, and lost packets.
const MemberTimeout = 4 * time.Second

// callTimeout and probeTimeout are the timeouts of the poller. They scale with ClaimAfter, so that
// a silent member never costs more than a part of it.
func (c Config) callTimeout() time.Duration {
	return min(max(c.ClaimAfter/4, 250*time.Millisecond), 2*time.Second)
}

func (c Config) probeTimeout() time.Duration {
	return min(max(c.ClaimAfter/8, 100*time.Millisecond), time.Second)
}

// stall is the delay of a sync, a process or a packet from which Raft may lose its leader.
func (c Config) stall() time.Duration { return max(c.Election, time.Second) * 3 / 4 }
