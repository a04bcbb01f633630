package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/daemon"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/pair/liveappend"
	"twok/internal/pair/member"
	"twok/internal/pair/preflight"
	"twok/internal/pair/stores"
	pairtoken "twok/internal/pair/token"
	"twok/internal/roundtrip"
	"twok/rejoin"
	"twok/walsurgery"
)

// errNotAsked stands for etcd's answers in a pass of the checks that asks for none.
var errNotAsked = errors.New("etcd was not asked yet")

// inspectLocal collects the facts about the data directory and etcd's process.
func (a *Agent) inspectLocal(ctx context.Context, f *preflight.Facts, deep bool) {
	cfg := a.cfg()
	f.Now = time.Now()
	f.Settings = preflight.AgentSettings{DataDir: cfg.DataDir, HealthListen: cfg.HealthListen,
		ClientURL: cfg.ClientURL, PeerURL: cfg.PeerURL,
		ClaimAfter: cfg.ClaimAfter, Election: cfg.Election, Live: cfg.Live, Weight: cfg.Weight,
		Inherited: cfg.Inherited, Warnings: cfg.Warnings, SharedVariables: cfg.SharedVariables}
	f.Dir = preflight.InspectDir(cfg.DataDir, StateFileName)
	if deep {
		f.Trial = preflight.TryExchange(cfg.DataDir)
		f.Locks = preflight.InspectLocks(cfg.DataDir)
	}
	f.Space = preflight.InspectSpace(cfg.DataDir)
	a.inspectProcess(ctx, f)
	f.Client.TLS = strings.HasPrefix(cfg.ClientURL, "https:")
	f.Peer.TLS = strings.HasPrefix(cfg.PeerURL, "https:")
	f.Client.Unverified = cfg.Dialer.ClientTLS != nil && cfg.Dialer.ClientTLS.InsecureSkipVerify
	f.Peer.Unverified = cfg.Dialer.PeerTLS != nil && cfg.Dialer.PeerTLS.InsecureSkipVerify
}

// inspect collects the facts that a running agent and Check have in common.
func (a *Agent) inspect(ctx context.Context, f *preflight.Facts, deep bool) {
	a.cfg().Progress("the data directory and etcd's process")
	a.inspectLocal(ctx, f, deep)
	a.cfg().Progress("etcd at " + publicURL(a.cfg().ClientURL))
	ms := a.inspectMembers(ctx, &f.Etcd)
	for range 5 {
		// A rejoin changes the ID in the log first and etcd's ID later, so the two can differ briefly. A
		// changed member list also reaches the database a moment late.
		idsDiffer := f.Etcd.Member != 0 && f.Etcd.Data != 0 && f.Etcd.Member != f.Etcd.Data
		settled := !idsDiffer && f.Etcd.Stored == nil
		if settled || !daemon.Sleep(ctx, 300*time.Millisecond) {
			break
		}
		ms = a.inspectMembers(ctx, &f.Etcd)
	}
	seen := f.Process.Running && f.Locks.WALHeld && f.Locks.DB == nil && f.Trial.FileSystem != ""
	if f.Etcd.Err == nil && !seen {
		a.inspectLocal(ctx, f, true) // etcd may have started while it was asked
	}
	a.inspectVoters(ctx, f)
	a.inspectOldEntries(f)
	a.cfg().Progress("the other member")
	a.inspectOthers(ctx, f, ms)
	a.inspectRejoin(ctx, f, ms, deep)
	if deep {
		a.inspectCertificates(ctx, f, ms)
		a.countKeys(ctx, f)
	}
	a.inspectArbiterCertificate(ctx, f, deep)
}

// inspectRejoin repeats calls that have worked only in a deep pass, because etcd logs each of them.
func (a *Agent) inspectRejoin(ctx context.Context, f *preflight.Facts, ms []etcdapi.Member,
	deep bool) {
	answers := len(f.Other) == 1 && f.Other[0].Peer == nil && f.Other[0].Client == nil
	if !answers {
		f.Rejoin = preflight.RejoinCalls{}
		return
	}
	if f.Rejoin.Tried && f.Rejoin.Err == nil && !deep {
		return
	}
	isOtherVoter := func(m etcdapi.Member) bool { return m.ID != f.Etcd.Member && !m.Learner }
	i := slices.IndexFunc(ms, isOtherVoter)
	other := &rejoin.Survivor{Dialer: a.cfg().Dialer, Self: f.Etcd.Member,
		ClientURLs: ms[i].ClientURLs, PeerURLs: ms[i].PeerURLs}
	f.Rejoin = preflight.RejoinCalls{Tried: true, Err: a.tryCallsTo(ctx, other, f.Etcd.Cluster)}
}

// inspectVoters takes the finding on Raft's voters from a running agent, and makes one for Check.
func (a *Agent) inspectVoters(ctx context.Context, f *preflight.Facts) {
	etcd := a.cfg().Etcd.Process()
	id, _ := a.poller.identity()
	found, err := a.raft.finding(etcd, id)
	if !f.Running {
		version := cmp.Or(etcdapi.Minor(f.Etcd.Version), etcdapi.Minor(f.Process.Version))
		found, err = a.inspectRaft(ctx, etcd, version)
	}
	f.Voters = preflight.RaftVoters{Check: found.State, Detail: found.Detail, Err: err}
}

// inspectProcess reads etcd's process and the WAL's lock until they agree. They disagree for a
// moment while etcd starts or exits.
func (a *Agent) inspectProcess(ctx context.Context, f *preflight.Facts) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for range 15 {
		f.Process = preflight.InspectProcess(ctx, a.cfg().Etcd)
		f.Locks.WALHeld, f.Locks.WAL = walsurgery.Locked(a.cfg().walDir())
		if f.Locks.WAL != nil || f.Etcd.Err == errNotAsked || f.Process.Err != nil || f.Process.Waiting ||
			f.Process.Running == f.Locks.WALHeld || !daemon.Sleep(ctx, 200*time.Millisecond) {
			return
		}
	}
}

// checkTimeout is what one call of a check may take. It is above the allowance for a distant site.
const checkTimeout = 3 * time.Second

// inspectMembers reads the member list (linearizably) and the token's key at the local client port.
func (a *Agent) inspectMembers(ctx context.Context, e *preflight.Etcd) []etcdapi.Member {
	*e = preflight.Etcd{}
	// The WAL's check reports an error here.
	if md, err := walsurgery.ReadMetadata(a.cfg().walDir()); err == nil {
		e.Data = md.MemberID
	}
	pctx, cancel := context.WithTimeout(ctx, checkTimeout)
	// An etcd with outdated voters may give no member list, but its peer port has the version.
	e.Version, _, e.Peer = a.cfg().Dialer.PeerVersion(pctx, a.cfg().PeerURL)
	if e.Peer == nil {
		// A client port has a version too.
		if err := a.cfg().Dialer.Probe(pctx, a.cfg().PeerURL); err != nil {
			e.Peer = fmt.Errorf("%s is no peer port of etcd, perhaps its client port: %w",
				a.cfg().PeerURL, err)
		}
	} else if cause := wrongScheme(pctx, a.cfg().PeerURL); cause != nil {
		e.Peer = cause
	}
	cancel()
	pass := ctx
	ctx, cancel = context.WithTimeout(pass, checkTimeout)
	defer cancel()
	resp, err := a.poller.local.MemberList(ctx)
	if err != nil {
		e.Err = a.withCause(pass, a.cfg().ClientURL, err)
		return nil
	}
	st, err := etcdapi.Status(ctx, a.poller.local)
	if err != nil {
		e.Err = err
		return nil
	}
	e.Member = st.Header.MemberId
	e.Cluster = st.Header.ClusterId
	e.Leader = st.Leader
	e.Version = st.Version
	e.Messages = liveappend.Sender{Dialer: a.cfg().Dialer, PeerURL: a.cfg().PeerURL,
		Owner: walsurgery.Metadata{MemberID: e.Member, ClusterID: e.Cluster}}.Probe(ctx)
	if e.Data != e.Member {
		e.Dir = preflight.FindDataDir(e.Member, a.cfg().DataDir)
	}
	e.Alarm, e.Errors = etcdapi.Alarms(st)
	ms := etcdapi.Listed(resp.Members)
	for _, m := range ms {
		name := nameOrID(m.Name, m.ID)
		if m.ID == e.Member {
			e.PeerURLs = m.PeerURLs
		}
		if m.Learner {
			e.Learners = append(e.Learners, name)
			continue
		}
		e.Voters = append(e.Voters, name)
		e.Listed = e.Listed || m.ID == e.Member
	}
	e.Stored = compareStored(a.cfg().DataDir, ms)
	get, err := a.poller.local.Get(ctx, pairtoken.Key,
		clientv3.WithSerializable(), clientv3.WithKeysOnly())
	e.Token = err
	e.HasToken = err == nil && len(get.Kvs) > 0
	return ms
}

// countKeys only serves a recommendation, so a failure is no finding.
func (a *Agent) countKeys(ctx context.Context, f *preflight.Facts) {
	if f.Etcd.Err != nil || a.cfg().Live {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var err error
	f.Keys, err = a.cfg().Dialer.Keys(ctx, a.cfg().ClientURL)
	if err != nil {
		a.log.Debug("the number of keys", zap.Error(err))
	}
}

// compareStored says how the member list in the database, which is all that a claim can read (P5),
// differs from the list that etcd shows.
func compareStored(dataDir string, shown []etcdapi.Member) error {
	stored, err := member.StoredMembers(dataDir)
	if err != nil {
		return err
	}
	ids := func(ms []etcdapi.Member) string {
		var all []string
		for _, m := range ms {
			id := arbiter.FormatID(m.ID)
			if m.Learner {
				id += " (learner)"
			}
			all = append(all, id)
		}
		slices.Sort(all)
		return strings.Join(all, ", ")
	}
	if in, out := ids(stored), ids(shown); in != out {
		return fmt.Errorf("etcd shows the members %s, its database has %s: no member could take over",
			out, in)
	}
	return nil
}

// withCause adds to an error of a client port what a plain connection to that port shows, because
// gRPC mostly says only "deadline exceeded".
func (a *Agent) withCause(ctx context.Context, clientURL string, err error) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	cfg := etcdapi.WithRoots(a.cfg().Dialer.ClientTLS, a.cfg().Dialer.ClientRoots)
	cause := preflight.ProbePort(ctx, cfg, clientURL)
	cause = cmp.Or(wrongScheme(ctx, clientURL), cause)
	if cause != nil {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

// wrongScheme is etcdapi.WrongScheme with a short timeout, because an etcd that waits for its
// first leader accepts no connection. It covers the two round trips to a distant port.
func wrongScheme(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*roundtrip.Far)
	defer cancel()
	return etcdapi.WrongScheme(ctx, url)
}

func nameOrID(name string, id uint64) string {
	if name == "" {
		return arbiter.FormatID(id)
	}
	return name
}

// inspectOthers asks the other voters at the URLs that they advertise. Where one of several URLs
// has answered, it leaves only that one in ms, because the agent uses no other.
func (a *Agent) inspectOthers(pass context.Context, f *preflight.Facts, ms []etcdapi.Member) {
	f.Other = nil
	ctx, cancel := context.WithTimeout(pass, checkTimeout)
	defer cancel()
	for i := range ms {
		m := &ms[i]
		if m.ID == f.Etcd.Member || m.Learner {
			continue
		}
		o := preflight.Other{Name: nameOrID(m.Name, m.ID)}
		// Each port needs a new connection, and a distant member leaves no time for one after the other.
		var g sync.WaitGroup
		g.Go(func() { a.inspectPeerPort(ctx, m, &o) })
		a.inspectClientPort(ctx, pass, m, &o, f.Etcd.Member)
		g.Wait()
		f.Other = append(f.Other, o)
	}
}

func (a *Agent) inspectPeerPort(ctx context.Context, m *etcdapi.Member, o *preflight.Other) {
	var at string
	o.Version, at, o.Peer = etcdapi.First(ctx, m.PeerURLs, a.cfg().Dialer.ServerVersion)
	if at != "" {
		m.PeerURLs = []string{at}
		o.RoundTrip = a.roundTrip(ctx, at)
	}
}

// roundTrip is the shortest of three probes of a peer port. It is zero if one fails, because the
// others alone may have met a lost packet.
func (a *Agent) roundTrip(ctx context.Context, peerURL string) time.Duration {
	var took [3]time.Duration
	for i := range took {
		began := time.Now()
		if a.cfg().Dialer.Probe(ctx, peerURL) != nil {
			return 0
		}
		took[i] = time.Since(began)
	}
	return slices.Min(took[:])
}

func (a *Agent) inspectClientPort(ctx, pass context.Context, m *etcdapi.Member,
	o *preflight.Other, own uint64) {
	var self atomic.Int32
	who := func(ctx context.Context, url string) (uint64, error) {
		id, err := a.memberIDAt(ctx, pass, url)
		if id == own {
			self.Add(1)
			err = fmt.Errorf("%s leads to this member", url)
		}
		return id, err
	}
	var at string
	_, at, o.Client = etcdapi.First(ctx, m.ClientURLs, who)
	switch {
	case len(m.ClientURLs) == 0:
		o.Client = errors.New("it has not published its client URLs yet")
	case at != "":
		m.ClientURLs = []string{at}
	default:
		o.Self = int(self.Load()) == len(m.ClientURLs)
	}
}

// memberIDAt returns the ID of the member at a client URL. pass has no deadline, so that the cause
// of a failure can still be found when that of ctx is over.
func (a *Agent) memberIDAt(ctx, pass context.Context, url string) (uint64, error) {
	c, err := a.cfg().Dialer.Client(url)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	list, err := c.MemberList(ctx, clientv3.WithSerializable())
	switch {
	case err == nil:
		return list.Header.MemberId, nil
	case errors.Is(ctx.Err(), context.Canceled): // another URL has answered
		return 0, err
	}
	return 0, a.withCause(pass, url, err)
}

// inspectCertificates reads the agent's own certificates, and dials both ports of every member.
func (a *Agent) inspectCertificates(ctx context.Context, f *preflight.Facts, ms []etcdapi.Member) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	client := []string{a.cfg().ClientURL}
	peer := []string{a.cfg().PeerURL}
	for _, m := range ms {
		if m.ID != f.Etcd.Member {
			client = append(client, m.ClientURLs...)
			peer = append(peer, m.PeerURLs...)
		}
	}
	for _, k := range []struct {
		to    *preflight.Certificates
		cfg   *tls.Config
		roots func() *x509.CertPool
		what  string
		urls  []string
	}{
		{&f.Client, a.cfg().Dialer.ClientTLS, a.cfg().Dialer.ClientRoots, "--client-cert", client},
		{&f.Peer, a.cfg().Dialer.PeerTLS, a.cfg().Dialer.PeerRoots, "--peer-cert", peer},
	} {
		k.to.Own = preflight.InspectOwnCertificate(k.cfg, k.what)
		k.to.Served = nil
		k.cfg = etcdapi.WithRoots(k.cfg, k.roots)
		served := make([]*preflight.Certificate, len(k.urls))
		var g sync.WaitGroup
		for i, u := range k.urls {
			if strings.HasPrefix(u, "https:") {
				g.Go(func() {
					c := preflight.InspectServedCertificate(ctx, k.cfg, u, f.Now)
					c.Local = i == 0
					served[i] = &c
				})
			}
		}
		g.Wait()
		for _, c := range served {
			if c != nil {
				k.to.Served = append(k.to.Served, *c)
			}
		}
	}
}

// presentedCertificate is the certificate that cfg presents now, as bytes to compare.
func presentedCertificate(cfg *tls.Config) []byte {
	if cfg == nil || cfg.GetClientCertificate == nil {
		return nil
	}
	pair, err := cfg.GetClientCertificate(&tls.CertificateRequestInfo{Version: tls.VersionTLS13})
	if err != nil || len(pair.Certificate) == 0 {
		return nil
	}
	return pair.Certificate[0]
}

// inspectArbiterCertificate connects to the arbiter in each deep pass. While there is something
// to warn of it does so at each pass, so that the warning ends soon after a renewal.
func (a *Agent) inspectArbiterCertificate(ctx context.Context, f *preflight.Facts, deep bool) {
	if !deep && f.Arbiter.Certificates.FarFromExpiry(f.Now) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	f.Arbiter.Certificates = preflight.ArbiterChain(stores.Certificates(ctx, a.cfg().ArbiterName))
}
