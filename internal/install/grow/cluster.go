package grow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/observe"
	"twok/internal/pair/preflight"
	pairtoken "twok/internal/pair/token"
	"twok/internal/ui"
)

// cluster is a connection to one member, and what a linearizable read there has last shown.
type cluster struct {
	*clientv3.Client
	access etcdsettings.Access
	dialer *etcdapi.Dialer

	id               uint64
	voters, learners []etcdapi.Member
	wasPair          bool  // it has a pair token
	restoredToken    int64 // the revision of a token that another cluster has written, or zero
	hasPasswords     bool
}

// accessTo completes the agent's settings from those of an etcd, as the agent does.
func (r *run) accessTo(etcd etcdprocess.Local) etcdsettings.Access {
	return etcdsettings.Take(etcdsettings.Of(etcd), r.access()).Complete(r.access())
}

// connect reads the cluster at the client URL. The caller closes it.
func connect(ctx context.Context, access etcdsettings.Access) (_ *cluster, err error) {
	c := &cluster{access: access}
	c.dialer, err = access.Dialer(nil)
	if err != nil {
		return nil, err
	}
	if err := c.probe(ctx); err != nil {
		return nil, ui.Hint(fmt.Errorf("etcd at %s: %w", access.Client.URL, err),
			"check the URL, the firewall, and --client-ca, --client-cert and --client-key")
	}
	c.Client, err = c.dialer.Client(access.Client.URL)
	if err != nil {
		return nil, err
	}
	if err := c.refresh(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// probe finds the causes of which gRPC would only say that its deadline has passed.
func (c *cluster) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	url, d := c.access.Client.URL, c.dialer
	return cmp.Or(observe.WrongScheme(ctx, url),
		preflight.ProbePort(ctx, etcdapi.WithRoots(d.ClientTLS, d.ClientRoots), url))
}

func (c *cluster) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	token, tokenErr := c.Get(ctx, pairtoken.Key)
	list, err := c.MemberList(ctx)
	auth, authErr := c.AuthStatus(ctx)
	if grpcstatus.Code(authErr) == codes.Unimplemented {
		return c.tooOld(ctx)
	}
	if err := cmp.Or(tokenErr, err, authErr); err != nil {
		hint := "check etcd's log"
		if errors.Is(err, context.DeadlineExceeded) {
			hint = "check that this is etcd's client URL and not its peer URL, and that etcd has a leader"
		}
		if etcdapi.Denied(err) || etcdapi.WrongPassword(err) {
			hint = "pass --user and --password-file for a user with the root role"
		}
		return ui.Hint(fmt.Errorf("etcd at %s: %w", c.access.Client.URL, err), hint)
	}
	c.hasPasswords = auth.Enabled
	c.id = list.Header.ClusterId
	c.wasPair = pairtoken.OfThisCluster(token).Present
	if c.restoredToken = 0; !c.wasPair && len(token.Kvs) > 0 {
		c.restoredToken = token.Kvs[0].ModRevision
	}
	c.voters = slices.DeleteFunc(etcdapi.Listed(list.Members), isLearner)
	c.learners = slices.DeleteFunc(etcdapi.Listed(list.Members),
		func(m etcdapi.Member) bool { return !m.Learner })
	return nil
}

func (c *cluster) tooOld(ctx context.Context) error {
	status, err := etcdapi.Status(ctx, c.Client)
	if err != nil {
		return err
	}
	return ui.Hint(fmt.Errorf("etcd at %s is %s, and twok needs 3.5.20 or later", c.access.Client.URL,
		ui.Printable(status.Version)),
		"upgrade it one minor version at a time; docs/tasks/new-etcd.md says where to get a release")
}

func isLearner(m etcdapi.Member) bool { return m.Learner }

// removeLearners reads the members again, because one may have been promoted during a prompt.
func (c *cluster) removeLearners(ctx context.Context) error {
	if err := c.refresh(ctx); err != nil {
		return err
	}
	if len(c.voters) > 1 {
		return errors.New("the cluster now has a second voter")
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, m := range c.learners {
		if _, err := c.MemberRemove(ctx, m.ID); err != nil {
			return fmt.Errorf("remove the learner %s: %w", arbiter.FormatID(m.ID), err)
		}
	}
	return nil
}

// checkLearnersAreDown refuses to take the place of one whose agent may be about to promote it.
func (c *cluster) checkLearnersAreDown(ctx context.Context, d *etcdapi.Dialer, own []string) error {
	ctx, cancel := context.WithTimeout(ctx, observe.CheckTimeout)
	defer cancel()
	for _, m := range c.learners {
		_, at, err := etcdapi.First(ctx, m.PeerURLs, d.ServerVersion)
		if err == nil && !sharesURL(m.PeerURLs, own) {
			return ui.Hint(errors.New("the cluster has a running learner at "+at),
				"run `twok pair leave` on that machine first")
		}
	}
	return nil
}

// readRecord refuses a record that does not name the only voter. Without one it returns zeros.
func (c *cluster) readRecord(ctx context.Context, register arbiter.Register,
) (rec arbiter.Record, version arbiter.Version, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	value, version, err := register.Read(ctx)
	if err != nil || !version.Exists() {
		return rec, version, ui.Hint(err, "check the arbiter; `twok pair join` takes a new join token "+
			"with --join")
	}
	rec, err = arbiter.Decode(value)
	if err == nil && (rec.ClusterID != c.id || rec.Survivor.ID != c.voters[0].ID) {
		err = errors.New("the arbiter's record does not name " + ui.Printable(c.voters[0].Name))
	}
	return rec, version, ui.Hint(err, "check --arbiter, and follow `twok status` on that member")
}

// accepts says whether something listens at a URL of this machine, with that scheme.
func accepts(ctx context.Context, u *url.URL) bool {
	ctx, cancel := context.WithTimeout(ctx, observe.CheckTimeout)
	defer cancel()
	return preflight.ProbePort(ctx, nil, "http://"+u.Host) == nil &&
		observe.WrongScheme(ctx, u.String()) == nil
}

// serves says whether the local etcd answers its clients, which it does once it has caught up. A
// learner takes no login, so a refusal counts too.
func serves(ctx context.Context, access etcdsettings.Access) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	access.Account = etcdsettings.Account{}
	dialer, err := access.Dialer(nil)
	if err != nil {
		return false
	}
	client, err := dialer.Client(access.Client.URL)
	if err != nil {
		return false
	}
	defer client.Close()
	_, err = etcdapi.Status(ctx, client)
	return err == nil || etcdapi.Denied(err)
}
