package observe

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"twok/arbiter"
	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/member"
	"twok/internal/pair/preflight"
	"twok/internal/pair/statefile"
	"twok/internal/pair/stores"
	pairtoken "twok/internal/pair/token"
	"twok/internal/roundtrip"
	"twok/walsurgery"
)

// errNotAsked stands for etcd's answers in a pass of the checks that asks for none.
var errNotAsked = errors.New("etcd has not been queried yet")

// inspectLocal collects the facts about the data directory and etcd's process.
func (ins *Inspector) inspectLocal(ctx context.Context, f *preflight.Facts, deep bool) {
	cfg := ins.cfg()
	f.Now = time.Now()
	f.Settings = cfg.AgentSettings
	f.Dir = preflight.InspectDir(cfg.DataDir, statefile.Name)
	if deep {
		f.Trial = preflight.TryExchange(cfg.DataDir)
		f.Locks = preflight.InspectLocks(cfg.DataDir)
	}
	f.Space = preflight.InspectSpace(cfg.DataDir)
	ins.inspectProcess(ctx, f)
	ins.raft.installed.note(f.Process)
	f.Client.TLS = strings.HasPrefix(cfg.ClientURL, "https:")
	f.Peer.TLS = strings.HasPrefix(cfg.PeerURL, "https:")
	f.Client.Unverified = cfg.Dialer.ClientTLS != nil && cfg.Dialer.ClientTLS.InsecureSkipVerify
	f.Peer.Unverified = cfg.Dialer.PeerTLS != nil && cfg.Dialer.PeerTLS.InsecureSkipVerify
}

// InspectAgain returns the facts of the last pass, with the data directory and etcd's program as
// they are now. It asks no etcd, so it is quick enough to delay a stop.
func (ins *Inspector) InspectAgain(ctx context.Context) *preflight.Facts {
	f := preflight.Facts{Running: true, Etcd: preflight.Etcd{Err: errNotAsked}}
	if last := ins.Checks.facts.Load(); last != nil {
		f = *last
	}
	ins.inspectLocal(ctx, &f, false)
	return &f
}

// Inspect collects the facts that a running agent and `twok agent --check` have in common.
// Without deep it reuses the expensive ones.
func (ins *Inspector) Inspect(ctx context.Context, f *preflight.Facts, deep bool) {
	ins.cfg().Progress("the data directory and etcd's process")
	ins.inspectLocal(ctx, f, deep)
	ins.cfg().Progress("etcd at " + statefile.PublicURL(ins.cfg().ClientURL))
	ms := ins.inspectMembers(ctx, &f.Etcd)
	for range 5 {
		// A rejoin changes the ID in the log first and etcd's ID later, so the two can differ briefly. A
		// changed member list also reaches the database a moment late.
		idsDiffer := f.Etcd.Member != 0 && f.Etcd.Data != 0 && f.Etcd.Member != f.Etcd.Data
		settled := !idsDiffer && f.Etcd.Stored == nil
		if settled || !clock.Sleep(ctx, 300*time.Millisecond) {
			break
		}
		ms = ins.inspectMembers(ctx, &f.Etcd)
	}
	seen := f.Process.Running && f.Locks.WALHeld && f.Locks.DB == nil && f.Trial.FileSystem != ""
	if f.Etcd.Err == nil && !seen {
		ins.inspectLocal(ctx, f, true) // etcd may have started while it was asked
	}
	ins.inspectVoters(ctx, f)
	ins.inspectOldEntries(f)
	ins.cfg().Progress("the other member")
	ins.inspectOthers(ctx, f, ms)
	ins.inspectRejoin(ctx, f, ms, deep)
	if deep {
		ins.inspectCertificates(ctx, f, ms)
		ins.countKeys(ctx, f)
	}
	ins.inspectArbiterCertificate(ctx, f, deep)
}

// inspectRejoin repeats calls that have worked only in a deep pass, because etcd logs each of them.
func (ins *Inspector) inspectRejoin(ctx context.Context, f *preflight.Facts, ms []etcdapi.Member,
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
	err := ins.agent.TryRejoin(ctx, f.Etcd.Member, f.Etcd.Cluster, ms[i])
	f.Rejoin = preflight.RejoinCalls{Tried: true, Err: err}
}

// inspectVoters takes the finding on Raft's voters from a running agent, or else makes one.
func (ins *Inspector) inspectVoters(ctx context.Context, f *preflight.Facts) {
	etcd := ins.cfg().Etcd.Process()
	id, _ := ins.poller.Identity()
	found, err := ins.raft.finding(etcd, id)
	if !f.Running {
		version := cmp.Or(etcdapi.Minor(f.Etcd.Version), etcdapi.Minor(f.Process.Version))
		found, err = ins.agent.Raft().inspectRaft(ctx, etcd, version, ins.nextVersion(ctx, etcd))
	}
	f.Voters = preflight.RaftVoters{Check: found.State, Detail: found.Detail, Err: err,
		Unstartable: found.Unstartable}
}

// inspectProcess reads etcd's process and the WAL's lock until they agree. They disagree for a
// moment while etcd starts or exits.
func (ins *Inspector) inspectProcess(ctx context.Context, f *preflight.Facts) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	ins.recallEtcdFiles()
	defer ins.recallEtcdFiles()
	for range 15 {
		f.Process = preflight.InspectProcess(ctx, ins.cfg().Etcd)
		f.Process.LastLine = ins.stateFile.Site().Version
		f.Locks.WALHeld, f.Locks.WAL = walsurgery.Locked(ins.cfg().walDir())
		if f.Locks.WAL != nil || f.Etcd.Err == errNotAsked || f.Process.Err != nil || f.Process.Waiting ||
			f.Process.Running == f.Locks.WALHeld || !clock.Sleep(ctx, 200*time.Millisecond) {
			return
		}
	}
}

// recallEtcdFiles brings statefile.Site.EtcdFiles and what the Etcd knows into line.
func (ins *Inspector) recallEtcdFiles() {
	etcd, ok := ins.cfg().Etcd.(etcdprocess.Recaller)
	if !ok {
		return
	}
	now := etcd.Recall(ins.stateFile.Site().EtcdFiles)
	err := ins.stateFile.UpdateSite(func(site *statefile.Site) bool {
		changed := !reflect.DeepEqual(site.EtcdFiles, now)
		site.EtcdFiles = now
		return changed
	})
	if err != nil {
		ins.log.Warn("the fingerprints of etcd's settings could not be stored", zap.Error(err))
	}
}

// CheckTimeout is what one call of a check may take. It is above the allowance for a distant site.
const CheckTimeout = 3 * time.Second

// inspectMembers reads the member list (linearizably) and the token's key at the local client port.
func (ins *Inspector) inspectMembers(ctx context.Context, e *preflight.Etcd) []etcdapi.Member {
	*e = preflight.Etcd{}
	// The WAL's check reports an error here.
	if md, err := walsurgery.ReadMetadata(ins.cfg().walDir()); err == nil {
		e.Data = md.MemberID
	}
	pctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	// An etcd with outdated voters may give no member list, but its peer port has the version.
	e.Version, _, e.Peer = ins.cfg().Dialer.PeerVersion(pctx, ins.cfg().PeerURL)
	if e.Peer == nil {
		// A client port has a version too.
		if err := ins.cfg().Dialer.Probe(pctx, ins.cfg().PeerURL); err != nil {
			e.Peer = fmt.Errorf("%s is not an etcd peer port, and may be the client port: %w",
				ins.cfg().PeerURL, err)
		}
	} else if cause := WrongScheme(pctx, ins.cfg().PeerURL); cause != nil {
		e.Peer = cause
	}
	cancel()
	pass := ctx
	ctx, cancel = context.WithTimeout(pass, CheckTimeout)
	defer cancel()
	resp, err := ins.cfg().Local.MemberList(ctx)
	if err != nil {
		e.Err = ins.withCause(pass, ins.cfg().ClientURL, err)
		return nil
	}
	st, err := ins.cfg().Local.Status(ctx)
	if err != nil {
		e.Err = err
		return nil
	}
	e.Member = st.Header.MemberId
	e.Cluster = st.Header.ClusterId
	e.Leader = st.Leader
	e.Version = st.Version
	owner := walsurgery.Metadata{MemberID: e.Member, ClusterID: e.Cluster}
	e.Messages = ins.agent.TryMessages(ctx, owner)
	if e.Data != e.Member {
		e.Dir = preflight.FindDataDir(e.Member, ins.cfg().DataDir)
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
	e.Stored = compareStored(ins.cfg().DataDir, ms)
	get, err := ins.cfg().Local.Get(ctx, pairtoken.Key, clientv3.WithSerializable())
	e.Token = err
	e.HasToken = err == nil && pairtoken.OfThisCluster(get).Present
	return ms
}

// countKeys only serves a recommendation, so a failure is no finding.
func (ins *Inspector) countKeys(ctx context.Context, f *preflight.Facts) {
	if f.Etcd.Err != nil || ins.cfg().Live {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	var err error
	f.Keys, err = ins.cfg().Dialer.Keys(ctx, ins.cfg().ClientURL)
	if err != nil {
		ins.log.Debug("failed to count the keys", zap.Error(err))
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
		return fmt.Errorf("etcd reports the members %s, but its database has %s: no member "+
			"could take over",
			out, in)
	}
	return nil
}

// withCause adds to an error of a client port what a plain connection to that port shows, because
// gRPC mostly says only "deadline exceeded".
func (ins *Inspector) withCause(ctx context.Context, clientURL string, err error) error {
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	cfg := etcdapi.WithRoots(ins.cfg().Dialer.ClientTLS, ins.cfg().Dialer.ClientRoots)
	cause := preflight.ProbePort(ctx, cfg, clientURL)
	cause = cmp.Or(WrongScheme(ctx, clientURL), cause)
	if cause != nil {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

// WrongScheme is etcdapi.WrongScheme with a short timeout, because an etcd that waits for its
// first leader accepts no connection. It covers the two round trips to a distant port.
func WrongScheme(ctx context.Context, url string) error {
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
func (ins *Inspector) inspectOthers(pass context.Context, f *preflight.Facts, ms []etcdapi.Member) {
	f.Other = nil
	ctx, cancel := context.WithTimeout(pass, CheckTimeout)
	defer cancel()
	for i := range ms {
		m := &ms[i]
		if m.ID == f.Etcd.Member || m.Learner {
			continue
		}
		o := preflight.Other{ID: m.ID, Name: nameOrID(m.Name, m.ID)}
		// Each port needs a new connection, and a distant member leaves no time for one after the other.
		var g sync.WaitGroup
		g.Go(func() { ins.inspectPeerPort(ctx, m, &o) })
		ins.inspectClientPort(ctx, pass, m, &o, f.Etcd.Member)
		g.Wait()
		f.Other = append(f.Other, o)
	}
}

func (ins *Inspector) inspectPeerPort(ctx context.Context, m *etcdapi.Member, o *preflight.Other) {
	var at string
	o.Version, at, o.Peer = etcdapi.First(ctx, m.PeerURLs, ins.cfg().Dialer.ServerVersion)
	if at != "" {
		m.PeerURLs = []string{at}
		o.RoundTrip = ins.roundTrip(ctx, at)
	}
}

// roundTrip is the shortest of three probes of a peer port. It is zero if one fails, because the
// others alone may have met a lost packet.
func (ins *Inspector) roundTrip(ctx context.Context, peerURL string) time.Duration {
	var took [3]time.Duration
	for i := range took {
		began := time.Now()
		if ins.cfg().Dialer.Probe(ctx, peerURL) != nil {
			return 0
		}
		took[i] = time.Since(began)
	}
	return slices.Min(took[:])
}

func (ins *Inspector) inspectClientPort(ctx, pass context.Context, m *etcdapi.Member,
	o *preflight.Other, own uint64) {
	var self atomic.Int32
	who := func(ctx context.Context, url string) (uint64, error) {
		id, err := ins.memberIDAt(ctx, pass, url)
		if id == own {
			self.Add(1)
			err = fmt.Errorf("%s points to this member", url)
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
func (ins *Inspector) memberIDAt(ctx, pass context.Context, url string) (uint64, error) {
	c, conn, err := ins.cfg().Dialer.Client(url)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	list, err := c.MemberList(ctx, clientv3.WithSerializable())
	switch {
	case err == nil:
		return list.Header.MemberId, nil
	case errors.Is(ctx.Err(), context.Canceled): // another URL has answered
		return 0, err
	}
	return 0, ins.withCause(pass, url, err)
}

// inspectCertificates reads the agent's own certificates, and dials both ports of every member.
func (ins *Inspector) inspectCertificates(ctx context.Context, f *preflight.Facts,
	ms []etcdapi.Member) {
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	client := []string{ins.cfg().ClientURL}
	peer := []string{ins.cfg().PeerURL}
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
		{&f.Client, ins.cfg().Dialer.ClientTLS, ins.cfg().Dialer.ClientRoots, "--client-cert", client},
		{&f.Peer, ins.cfg().Dialer.PeerTLS, ins.cfg().Dialer.PeerRoots, "--peer-cert", peer},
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
func (ins *Inspector) inspectArbiterCertificate(ctx context.Context, f *preflight.Facts,
	deep bool) {
	if !deep && f.Arbiter.Certificates.FarFromExpiry(f.Now) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, CheckTimeout)
	defer cancel()
	f.Arbiter.Certificates = preflight.ArbiterChain(stores.Certificates(ctx, ins.cfg().ArbiterName))
}
