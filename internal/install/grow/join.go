package grow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install"
	"twok/internal/install/etcdunit"
	"twok/internal/install/systemd"
	"twok/internal/notify"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/bind"
	"twok/internal/pair/maintain"
	"twok/internal/pair/protection"
	"twok/internal/ui"
	"twok/walsurgery"
)

// second is one run of Join.
type second struct {
	*run
	cluster *cluster // at the first member
	report  agentreport.Report

	etcd    etcdprocess.Local // as it runs, or as its unit would start it
	unit    *etcdunit.Unit    // nil with unitErr
	unitErr error
	member  etcdapi.Member // zero until the cluster lists this machine's data
	changes []etcdunit.Change

	invitation  *invitation // nil: none was given
	authorities authorities
}

// Join makes this machine the second member of the cluster at o.URL.
func Join(ctx context.Context, o Options) (_ Result, err error) {
	r, err := newRun(o)
	if err != nil {
		return Result{}, err
	}
	s := &second{run: r}
	if err := s.findEtcd(ctx); err != nil {
		return Result{}, err
	}
	// A command that was killed has left its files.
	err = cmp.Or(os.RemoveAll(systemd.StagingDir), os.Mkdir(systemd.StagingDir, 0o700))
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(systemd.StagingDir)) }()
	access := s.accessTo(s.etcd)
	access.Client.URL = o.URL
	if err := s.readInvitation(ctx, &access); err != nil {
		return Result{}, err
	}
	access.Client.URL = access.Client.WithScheme(access.Client.URL)
	s.cluster, err = connect(ctx, access)
	if err != nil {
		return Result{}, err
	}
	defer func() { s.cluster.Close() }()
	s.member = s.listed()
	if err := s.awaitRejoin(ctx); err != nil {
		return Result{}, err
	}
	switch voters := len(s.cluster.voters); {
	case voters == 1:
		err = s.joinAlone(ctx)
	case voters > 2 || s.member.ID == 0 || s.member.Learner:
		err = ui.Hint(fmt.Errorf("the cluster already has %d voters", voters),
			"to replace one, run `twok pair leave` on its machine, or wait until the other has taken over")
	case !install.Agent().IsInstalled():
		err = ui.Hint(errors.New("this member is a voter already"),
			"run `twok service install agent --join`")
	}
	if err != nil || s.Print != nil {
		return Result{}, err
	}
	var gap protection.Problem
	err = s.await(ctx, s.Wait, "the pair to be protected", func(ctx context.Context) (err error) {
		if gap, err = s.protectionGap(ctx); err == nil && gap.Cause != protection.None {
			err = errors.New(ui.Printable(gap.What))
		}
		return err
	})
	if err != nil {
		return Result{}, ui.Hint(err, cmp.Or(ui.Printable(gap.Remedy), "see `twok status`"))
	}
	return s.result()
}

func (s *second) result() (Result, error) {
	r := Result{State: "The pair is protected: either member can take over.", Changes: s.changes}
	own, err := install.Agent().Setting(notify.URLFlag)
	if n := s.report.Notifications; n != nil && n.Webhook && own == "" {
		r.Next = append(r.Next, "The first member has a notification URL, and this one lacks it, so "+
			"nobody would hear of its takeover: "+notify.Page+".")
	}
	advice, adviceErr := install.BackupAdvice()
	r.Next = append(r.Next, advice...)
	var url string
	r.ProxyCommand, url = s.proxyCommand()
	r.Next = append(r.Next, "A client that knows only one member fails when that member does. "+
		"Run this on each machine of the pair, and point its clients to "+url+
		" (docs/clients.md):")
	return r, cmp.Or(err, adviceErr)
}

func (s *second) findEtcd(ctx context.Context) (err error) {
	s.etcd, err = install.FindEtcd(ctx, s.setting("data-dir"))
	switch {
	case errors.Is(err, etcdprocess.ErrNotRunning):
		s.unit, err = s.readUnit(ctx, s.Unit)
		if errors.Is(err, etcdunit.ErrNoUnit) {
			return ui.Hint(err, "install etcd (docs/tasks/new-etcd.md), or pass its unit as --unit; "+
				"for a container, see "+manualSteps)
		} else if err != nil {
			return ui.Hint(err, "for a container or a wrapper, see "+manualSteps)
		}
		s.etcd = s.unit.Next
	case err != nil:
		return etcdsettings.Explain(err)
	case s.etcd.Pod:
		return errInPod
	default:
		s.unit, s.unitErr = s.unitOf(ctx, s.etcd)
	}
	return nil
}

const unreachedRemedy = "check the firewall; behind NAT, run `twok pair leave`, and pass the " +
	"address by which the first machine reaches this one as --address"

const manualSteps = page + "#without-a-systemd-unit"

// identity is zero for data that cannot be read, which checkUnused refuses.
func (s *second) identity() walsurgery.Metadata {
	own, _ := walsurgery.ReadMetadata(filepath.Join(s.etcd.DataDir, "member", "wal"))
	return own
}

// awaitRejoin is for a member that the other one has removed, as when a crash has interrupted this
// command. Its agent brings it back with its data.
func (s *second) awaitRejoin(ctx context.Context) error {
	wasRemoved := s.member.ID == 0 && s.cluster.wasPair && s.identity().ClusterID == s.cluster.id
	if !wasRemoved || !install.Agent().IsInstalled() || s.Print != nil {
		return nil
	}
	err := s.await(ctx, reportTime, "this member to rejoin", func(ctx context.Context) error {
		if err := s.cluster.refresh(ctx); err != nil {
			return err
		}
		s.member = s.listed()
		if s.member.ID == 0 {
			return errors.New("this member does not rejoin by itself; `twok status` says why")
		}
		return nil
	})
	if err != nil && ctx.Err() == nil { // it may still join with an empty disk
		fmt.Fprintln(s.Log, "warning:", err)
	}
	return ctx.Err()
}

// listed compares the peer URLs too, because all members that began with etcd's default have the
// same IDs.
func (s *second) listed() etcdapi.Member {
	own := s.identity()
	for _, m := range slices.Concat(s.cluster.voters, s.cluster.learners) {
		if own.ClusterID == s.cluster.id && own.MemberID == m.ID &&
			sharesURL(m.PeerURLs, s.etcd.Flags.PeerURLs) && isReachable(m) {
			return m
		}
	}
	return etcdapi.Member{}
}

func isReachable(m etcdapi.Member) bool {
	return !slices.ContainsFunc(m.PeerURLs, func(u string) bool {
		return slices.ContainsFunc(parseURLs(u), isLocal)
	})
}

func (s *second) first() etcdapi.Member { return s.cluster.voters[0] }

// reportTime is more than an agent that has just started needs for its offer.
const reportTime = 30 * time.Second

// joinAlone takes the steps up to this member's promotion.
func (s *second) joinAlone(ctx context.Context) error {
	const initFirst = "run `twok pair init` on the first machine, and `twok status` there"
	switch {
	case s.member.ID == s.first().ID:
		return ui.Hint(errors.New("this is the first member"), "run the command on the second machine; "+
			"if this is a clone of the first, run `systemctl stop twok-agent "+s.Unit+"` here, move "+
			filepath.Join(s.etcd.DataDir, "member")+" away, and pass the clone's own --address")
	case !isReachable(s.first()):
		return ui.Hint(errors.New("the first member's peer URL is on loopback"), initFirst)
	}
	if err := s.await(ctx, reportTime, "the first member's agent", s.readOffer); err != nil {
		return ui.Hint(err, initFirst)
	}
	if s.isPromoted() {
		return nil
	}
	offered := s.report.Offer.Arbiter
	values := map[string]string{"data-dir": s.etcd.DataDir}
	if err := s.takeSecrets(ctx, values); err != nil {
		return err
	}
	// The settings of a removed agent may be left from another pair.
	if !install.Agent().IsInstalled() || s.setting("arbiter") == "" {
		values["arbiter"] = offered
	}
	agent := s.agentOptions(ctx, install.Joining, values, offered)
	agent.OtherAgent = new(s.report)
	return install.WithArbiter(ctx, agent, func(register arbiter.Register) error {
		if _, _, err := s.cluster.readRecord(ctx, register); err != nil {
			return err
		}
		if err := s.becomeLearner(ctx); err != nil || s.Print != nil {
			return err
		}
		err := s.becomeVoter(ctx, agent, register)
		if err != nil && ctx.Err() == nil { // the installer's own texts are for a member of a pair
			return ui.Hint(errors.New(err.Error()), "correct that, and run the same command again; "+
				"as long as this member is a learner, the first one does not need it")
		}
		return err
	})
}

// isPromoted can become true at any time, through the agent of an interrupted run.
func (s *second) isPromoted() bool { return s.member.Learner && len(s.cluster.voters) > 1 }

// readOffer fails unless the first member's agent runs, and could take over in a pair. A member
// that is promoted needs no offer.
func (s *second) readOffer(ctx context.Context) error {
	if err := s.cluster.refresh(ctx); err != nil || s.isPromoted() {
		return err
	}
	reports, err := agentreport.Read(ctx, s.cluster)
	s.report = reports[arbiter.FormatID(s.first().ID)]
	switch {
	case err != nil:
		return err
	case s.report.Offer == nil:
		return errors.New("the first member has no agent of this release that reaches its arbiter")
	case s.report.Offer.Obstacle != "":
		return errors.New("the first member could not take over: " +
			ui.Printable(s.report.Offer.Obstacle))
	}
	return nil
}

// becomeVoter installs the agent last, because that promotes the learner.
func (s *second) becomeVoter(ctx context.Context, o install.Options, register arbiter.Register,
) error {
	if err := s.useOwnCertificate(ctx); err != nil {
		return err
	}
	if err := s.awaitCopy(ctx); err != nil {
		return err
	}
	agent, err := install.Agent().Prepare(ctx, o)
	if err != nil {
		return err
	}
	if err := agent.Check(ctx, 0); err != nil {
		return err
	}
	err = s.await(ctx, 2*reportTime, "the first member's agent to be ready for this learner",
		func(ctx context.Context) error { return s.bindFirst(ctx, register) })
	if err != nil {
		return err
	}
	_, err = agent.Apply(ctx)
	return err
}

// bindFirst fails until the first member could take over from this one. Its confirmation shows that
// its agent writes to the same record.
func (s *second) bindFirst(ctx context.Context, register arbiter.Register) error {
	c := s.cluster
	if err := s.readOffer(ctx); err != nil || s.isPromoted() {
		return err
	}
	if offer := s.report.Offer; offer.Learner != arbiter.FormatID(s.member.ID) ||
		offer.Unreached != "" {
		return errors.New("the first machine does not reach this member: " +
			ui.Printable(offer.Unreached) + "; " + unreachedRemedy)
	}
	err := bind.Single(ctx, bind.Options{Dialer: c.dialer, ClientURLs: c.Endpoints(),
		Register: register})
	if errors.Is(err, bind.ErrUnconfirmed) {
		return fmt.Errorf("%w; its arbiter is %s", err, ui.Printable(s.report.Offer.Arbiter))
	}
	if err != nil {
		return err
	}
	_, _, err = maintain.Undrain(ctx, register, callTimeout) // of the member that this one replaces
	return err
}

func (s *second) protectionGap(ctx context.Context) (protection.Problem, error) {
	if err := s.cluster.refresh(ctx); err != nil {
		return protection.Problem{}, err
	}
	if n := len(s.cluster.voters); n != 2 {
		return protection.Problem{}, fmt.Errorf("the number of voters is %d", n)
	}
	reports, err := agentreport.Read(ctx, s.cluster)
	var pair [2]protection.Member
	for i, m := range s.cluster.voters {
		pair[i].Name = m.Name
		if report, found := reports[arbiter.FormatID(m.ID)]; found {
			pair[i].Report = &report
		}
	}
	return protection.Gap(pair[0], pair[1]), err
}
