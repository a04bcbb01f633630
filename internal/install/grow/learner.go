package grow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install"
	"twok/internal/install/etcdunit"
	"twok/internal/install/systemd"
	"twok/internal/pair/preflight"
	"twok/internal/paircert"
	"twok/internal/ui"
)

// This file has the part of Join that starts a learner. None of it can stop the cluster's writes.

const afterCopy = "Install the agent. It compares the copy, and promotes the learner."

func (s *second) becomeLearner(ctx context.Context) error {
	switch {
	case s.member.Learner && s.Address != "" &&
		parseURLs(s.member.PeerURLs[0])[0].Hostname() != s.Address:
		return ui.Hint(errors.New("this member is a learner at "+s.member.PeerURLs[0]),
			"run `twok pair leave`, and then the same command again")
	case s.member.Learner:
		s.show(afterCopy)
		if s.Print != nil || s.unit == nil {
			return nil
		}
		return systemd.Enable(ctx, s.Log, s.unit.Name)
	case s.unitErr != nil:
		return ui.Hint(fmt.Errorf("twok cannot set this etcd up: %w", s.unitErr), "see "+manualSteps)
	}
	if err := checkUnused(s.etcd.DataDir); err != nil {
		return err
	}
	d, staged, err := s.decide(ctx)
	if err != nil {
		return ui.Hint(errors.New("nothing was changed: "+err.Error()),
			cmp.Or(ui.HintOf(err), "see "+page))
	}
	if err := s.checkPeers(ctx, staged); err != nil {
		return err
	}
	edit, err := s.unit.Edit(d.changes)
	if err != nil {
		return byHand(err, d.changes)
	}
	s.changes = edit.Changes
	if err := s.agree(ctx, d); err != nil || s.Print != nil {
		return err
	}
	return s.startLearner(ctx, d, edit)
}

// decide also gives s.etcd the new settings. staged is that etcd with the certificates that are not
// installed yet.
func (s *second) decide(ctx context.Context) (d *draft, staged etcdprocess.Local, err error) {
	if d, err = s.draftBeside(ctx); err != nil {
		return nil, staged, err
	}
	if s.etcd.Flags.Unsafe() || s.etcd.Flags.WALDir != "" {
		return nil, staged, errors.New("remove --force-new-cluster, --unsafe-no-fsync, " +
			"--pre-vote=false and --wal-dir from the settings of " + s.unit.Name)
	}
	err = cmp.Or(s.checkAuthorities(d), checkReadable(ctx, s.unit.User, s.etcd, d, nil))
	if err != nil {
		return nil, staged, err
	}
	dir, trial := paircert.Directory(systemd.StagingDir), newDraft(d.values)
	for _, p := range d.issuedPorts() {
		trial.setIssuedIn(dir, p)
	}
	staged, err = described(s.etcd, trial)
	if err := cmp.Or(err, s.authorities.issue(dir, d, systemd.Root)); err != nil {
		return nil, staged, err
	}
	for _, p := range etcdsettings.Take(etcdsettings.Of(staged), s.access()).Problems {
		err = errors.Join(err, errors.New(p.What+": "+p.Remedy))
	}
	return d, staged, errors.Join(checkFiles(s.etcd, d), checkPortsAreFree(d), err,
		s.checkGuards(d, s.cluster.hasPasswords))
}

func (s *second) draftBeside(ctx context.Context) (*draft, error) {
	hostname, nameErr := os.Hostname()
	peer, err := s.peerFiles()
	d := newDraft(s.unit.Given.Values)
	d.setFiles(peerPort, peer)
	if err := errors.Join(nameErr, err, d.inherit(s.report.Offer.Settings)); err != nil {
		return nil, err
	}
	next, err := described(s.unit.Next, d)
	if err != nil {
		return nil, err
	}
	at := findAddress(ctx, s.Address, next, d, parseURLs(s.first().PeerURLs[0])[0].Hostname())
	if err := d.beside(s.first(), at, hostname, next.DataDir); err != nil {
		return nil, err
	}
	s.etcd, err = described(next, d)
	return d, err
}

// checkPeers asks the first member's peer port as this etcd will.
func (s *second) checkPeers(ctx context.Context, etcd etcdprocess.Local) error {
	dialer, err := s.accessTo(etcd).Dialer(nil)
	if err != nil {
		return err
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	version, _, err := etcdapi.First(call, s.first().PeerURLs, dialer.ServerVersion)
	if err != nil {
		return ui.Hint(fmt.Errorf("the first member's peer port: %w", err), "check the firewall; "+
			"with TLS, this member's peer certificate must be from the same CA, and have its address")
	}
	if own := s.unit.Version; etcdapi.Minor(own) != etcdapi.Minor(version) ||
		!preflight.Supported(own) {
		return ui.Hint(fmt.Errorf("this machine has etcd %s, and the first member %s", own, version),
			"install etcd "+version+" here: docs/tasks/new-etcd.md")
	}
	return s.cluster.checkLearnersAreDown(ctx, dialer, s.etcd.Flags.PeerURLs)
}

// agree shows the plan, and asks about what twok cannot decide.
func (s *second) agree(ctx context.Context, d *draft) error {
	if hasMember(s.etcd.DataDir) {
		s.show("Stop " + s.unit.Name + ", and set its empty database aside.")
	}
	s.showChanges(s.changes)
	s.showIssued(d)
	for _, m := range s.cluster.learners {
		s.show("Remove the unfinished learner at " + strings.Join(m.PeerURLs, ",") + ".")
	}
	s.show("Add this member as a learner, and start " + s.unit.Name + ".")
	s.show(afterCopy)
	var questions []string
	if s.cluster.wasPair {
		questions = append(questions, "take the place of the pair's former member")
	}
	lacking := slices.DeleteFunc(slices.Clone(s.report.Offer.Undecided), func(name string) bool {
		_, has := d.values[name]
		return has
	})
	if len(lacking) > 0 {
		s.show("The first member also has these settings, which twok does not copy: " +
			strings.Join(lacking, ", ") + ".")
		questions = append(questions, "join without those settings")
	}
	if len(questions) == 0 {
		return nil
	}
	return s.confirm(ctx, strings.Join(questions, ", and "))
}

func (s *second) startLearner(ctx context.Context, d *draft, edit *etcdunit.Edit) error {
	if err := s.emptyDataDir(ctx); err != nil {
		return err
	}
	if err := s.authorities.issue(paircert.Installed, d, s.unit.User); err != nil {
		return err
	}
	if err := edit.Apply(ctx, s.Log); err != nil {
		return byHand(err, edit.Changes)
	}
	c := s.cluster
	// A learner that has lost its log would break what it has told the leader, so none is adopted.
	if err := c.removeLearners(ctx); err != nil {
		return err
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	fmt.Fprintln(s.Log, "adding the learner")
	added, err := c.MemberAddAsLearner(call, s.etcd.Flags.PeerURLs)
	if err != nil {
		return fmt.Errorf("add the learner: %w", err)
	}
	s.member = etcdapi.Member{ID: added.Member.ID, Learner: true}
	return systemd.Enable(ctx, s.Log, s.unit.Name)
}

func (s *second) emptyDataDir(ctx context.Context) error {
	if err := systemd.Stop(ctx, s.Log, s.unit.Name); err != nil {
		return err
	}
	if err := checkUnused(s.etcd.DataDir); err != nil { // a client has written meanwhile
		return errors.Join(err, systemd.Start(ctx, s.Log, s.unit.Name))
	}
	if err := s.removeAgent(ctx); err != nil { // that of a replaced disk
		return err
	}
	if err := setAside(s.etcd.DataDir, "unused", s.Log); err != nil {
		return err
	}
	return systemd.MakeDir(s.etcd.DataDir, 0o700, s.unit.User)
}

// removeAgent keeps its settings.
func (r *run) removeAgent(ctx context.Context) error {
	if !install.Agent().IsInstalled() {
		return nil
	}
	return install.Agent().Remove(ctx, install.RemoveOptions{Force: true, Log: r.Log})
}

// awaitCopy shows the progress until the learner serves, or has made none for s.Wait.
func (s *second) awaitCopy(ctx context.Context) error {
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	status, err := etcdapi.Status(call, s.cluster.Client)
	if err != nil {
		return fmt.Errorf("the first member's status: %w", err)
	}
	var most int64
	movedAt := time.Now()
	shown := ""
	for !serves(ctx, s.accessTo(s.etcd)) {
		if err := s.checkStillRuns(ctx); err != nil {
			return err
		}
		if size := sizeOf(filepath.Join(s.etcd.DataDir, "member", "snap")); size > most {
			most = size
			movedAt = time.Now()
		}
		progress := fmt.Sprintf("%d%% of %d MB", min(99, 100*most/max(status.DbSize, 1)),
			status.DbSize/1e6+1)
		if progress != shown {
			fmt.Fprintln(s.Log, "copying the database:", progress)
		}
		shown = progress
		if time.Since(movedAt) > s.Wait {
			return fmt.Errorf("the learner has received nothing for %v: see etcd's log; if the first "+
				"machine does not reach %s, %s", s.Wait, strings.Join(s.etcd.Flags.PeerURLs, ","),
				unreachedRemedy)
		}
		if !clock.Sleep(ctx, 500*time.Millisecond) {
			return ctx.Err()
		}
	}
	fmt.Fprintln(s.Log, "the learner has its copy of the database")
	return nil
}

// checkStillRuns accepts an exit beside an agent, which restarts etcd for a rejoin.
func (s *second) checkStillRuns(ctx context.Context) error {
	if s.unit == nil || install.Agent().IsInstalled() {
		return nil
	}
	state, err := systemd.Show(ctx, s.unit.Name)
	if err == nil && (state.Active == "failed" || state.Sub == "auto-restart") {
		return fmt.Errorf("etcd has exited: see `journalctl -u %s`", s.unit.Name)
	}
	return err
}
