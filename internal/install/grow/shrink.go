package grow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/install"
	"twok/internal/install/systemd"
	"twok/internal/pair/backup"
	"twok/internal/pair/digest"
	"twok/internal/pair/force"
	pairinvitation "twok/internal/pair/invitation"
	"twok/internal/pair/maintain"
	"twok/internal/pair/member"
	"twok/internal/pair/statefile"
	pairtoken "twok/internal/pair/token"
	"twok/internal/paircert"
	"twok/internal/ui"
	"twok/walsurgery"
)

// Leave takes this machine's member out for good. It stops etcd only when the other member is seen
// to lead alone.
func Leave(ctx context.Context, o Options) (Result, error) {
	r, err := newRun(o)
	if err != nil {
		return Result{}, err
	}
	s := &second{run: r}
	if err := s.findEtcd(ctx); err != nil {
		return Result{}, err
	}
	if s.unitErr != nil {
		return Result{}, ui.Hint(fmt.Errorf("twok cannot stop this etcd: %w", s.unitErr),
			"see "+manualSteps)
	}
	// A client's unit may start even a disabled etcd, which must not found a cluster at this address.
	d := newDraft(s.unit.Given.Values)
	d.set(clusterState, "existing")
	joinOnly, err := s.unit.Edit(d.changes)
	if err != nil {
		return Result{}, byHand(err, d.changes)
	}
	d.withdrawIssued()
	edit, err := s.unit.Edit(d.changes)
	if err != nil {
		return Result{}, byHand(err, d.changes)
	}
	proxyNeedsFiles, err := proxyUsesIssued()
	if err != nil {
		return Result{}, err
	}
	s.show("Let the other member lead alone. Clients that know only this member lose etcd.")
	s.show("Stop and disable " + s.unit.Name + ", remove the agent, and set the data aside.")
	s.showChanges(edit.Changes)
	if _, err := os.Stat(string(paircert.Installed)); err == nil {
		s.show("Delete the certificates and the CAs' keys in " + string(paircert.Installed) +
			". An installed proxy keeps its certificate, and goes on working with the other member.")
	}
	// It is not deleted, because nothing shows that anybody else has it.
	backupKey := filepath.Join(s.etcd.DataDir, backup.KeyFile)
	if _, err := os.Stat(backupKey); err == nil {
		s.show("Keep " + backupKey + ". It also opens later backups, until you run `twok backup key " +
			"--new` on the other machine.")
	}
	if err := s.confirm(ctx, "take this member out"); err != nil || s.Print != nil {
		return Result{}, err
	}
	if what, err := contentOf(s.etcd.DataDir); what != "" || err != nil {
		if err := s.stepDown(ctx); err != nil {
			return Result{}, ui.Hint(err, "this etcd was not stopped; see `twok status`")
		}
	}
	if err := systemd.Disable(ctx, s.Log, s.unit.Name); err != nil {
		return Result{}, err
	}
	if err := joinOnly.Apply(ctx, s.Log); err != nil {
		return Result{}, byHand(err, joinOnly.Changes)
	}
	if err := s.removeAgent(ctx); err != nil {
		return Result{}, err
	}
	// The data goes before the certificates, without which a second run could not step down.
	if err := setAside(s.etcd.DataDir, "left", s.Log); err != nil {
		return Result{}, err
	}
	if err := edit.Apply(ctx, s.Log); err != nil {
		return Result{}, byHand(err, d.changes)
	}
	return Result{State: "This member has left. No data was deleted.", Next: []string{"Run `twok " +
			"pair remove` on the other machine, or `twok pair init` there to add another member."}},
		errors.Join(paircert.Installed.Remove(proxyNeedsFiles), os.RemoveAll(systemd.StagingDir))
}

// stepDown returns when the other member does not need this one.
func (s *second) stepDown(ctx context.Context) error {
	own, walErr := walsurgery.ReadMetadata(filepath.Join(s.etcd.DataDir, "member", "wal"))
	stored, dbErr := member.StoredMembers(s.etcd.DataDir)
	access := s.accessTo(s.etcd)
	dialer, err := access.Dialer(nil)
	if err := errors.Join(walErr, dbErr, err); err != nil {
		return err
	}
	others := slices.DeleteFunc(stored,
		func(m etcdapi.Member) bool { return m.Learner || m.ID == own.MemberID })
	if len(others) != 1 {
		return fmt.Errorf("this member has %d other voters, and can leave only one", len(others))
	}
	leadsAlone := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		listed, at, err := etcdapi.First(ctx, others[0].PeerURLs, dialer.PeerMembers)
		voters := slices.DeleteFunc(listed, isLearner)
		if len(voters) != 1 || voters[0].ID != others[0].ID || !dialer.HasQuorum(ctx, at) {
			return errors.Join(errors.New("the other member is not seen to lead alone"), err)
		}
		return nil
	}
	if err := leadsAlone(ctx); err == nil || !install.Agent().IsInstalled() {
		return err // if its agent promotes a learner just now, etcd's stop hands over
	}
	urls := append([]string{access.Client.URL}, others[0].ClientURLs...)
	if err := s.drain(ctx, dialer, urls, own.MemberID); err != nil {
		return err
	}
	return s.await(ctx, callTimeout, "the other member to lead alone", leadsAlone)
}

func (s *second) drain(ctx context.Context, d *etcdapi.Dialer, urls []string, id uint64) error {
	return install.WithArbiter(ctx, s.Options.Options, func(register arbiter.Register) error {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		value, _, err := register.Read(call)
		if err != nil {
			return err
		}
		rec, err := arbiter.Decode(value)
		if err != nil {
			return err
		}
		order := maintain.Drain{Register: register, Dialer: d, Endpoints: urls, By: maintain.ByLeave,
			Timeout: callTimeout, Wait: s.Wait,
			OnStep: func(text string) { fmt.Fprintln(s.Log, ui.Printable(text)) }}
		_, err = order.Run(ctx, rec, arbiter.FormatID(id)) // the member list shows the outcome
		return err
	})
}

// Remove leaves the only voter as a single etcd without twok. etcd keeps its addresses, because
// clients may use them by now, unless twok's certificates protect them.
func Remove(ctx context.Context, o Options) (Result, error) {
	r, err := newRun(o)
	if err != nil {
		return Result{}, err
	}
	etcd, err := r.findRunning(ctx)
	if err != nil {
		return Result{}, err
	}
	c, err := connect(ctx, r.accessTo(etcd))
	if err != nil {
		return Result{}, err
	}
	defer c.Close()
	if len(c.voters) > 1 {
		return Result{}, ui.Hint(fmt.Errorf("this etcd has %d voters", len(c.voters)),
			"run `twok pair leave` on the machine that is to leave, and then this command on the other")
	}
	if err := c.checkLearnersAreDown(ctx, c.dialer, nil); err != nil {
		return Result{}, err
	}
	f := &first{run: r, etcd: etcd, member: c.voters[0]}
	if err := f.planWithdrawal(ctx); err != nil {
		return Result{}, err
	}
	switch {
	case r.setting("arbiter") != "":
		err = install.WithArbiter(ctx, r.Options.Options, func(register arbiter.Register) error {
			return f.unbind(ctx, c, register)
		})
	case f.draft != nil:
		err = f.agreeToRemoval(ctx, arbiter.Record{})
	default:
		return Result{State: "This etcd has no agent, so nothing was changed."}, nil
	}
	if err != nil || r.Print != nil {
		return Result{}, err
	}
	c.Close() // an open connection would delay etcd's stop
	err = errors.Join(os.RemoveAll(filepath.Join(etcd.DataDir, statefile.Name)), f.withdraw(ctx))
	return Result{State: "etcd has one member again, and no agent."}, err
}

// planWithdrawal leaves f.draft nil if this machine has no certificates from twok.
func (f *first) planWithdrawal(ctx context.Context) error {
	if _, err := os.Stat(string(paircert.Installed)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	running, runningErr := f.etcd.Given()
	unit, err := f.unitOf(ctx, f.etcd)
	if err := cmp.Or(runningErr, err); err != nil {
		return fmt.Errorf("twok cannot take its certificates from this etcd: %w", err)
	}
	f.draft = newDraft(unit.Given.Values)
	f.draft.withdrawIssued()
	f.restarts = len(f.draft.changes) > 0 || len(newDraft(running.Values).issuedPorts()) > 0
	if f.next, err = described(f.etcd, f.draft); err != nil {
		return err
	}
	f.edit, err = unit.Edit(f.draft.changes)
	return byHand(err, f.draft.changes)
}

func (f *first) withdraw(ctx context.Context) error {
	if f.draft == nil {
		return nil
	}
	if f.restarts {
		if err := f.restart(ctx); err != nil {
			return err
		}
	}
	usesIssued, err := proxyUsesIssued()
	if usesIssued {
		err = f.pointProxyTo(ctx, f.accessTo(f.next).Client.URL)
	}
	if err := errors.Join(err, f.updatePeerURLs(ctx)); err != nil {
		return err
	}
	return paircert.Installed.Remove(false)
}

// agreeToRemoval shows the plan, and asks about what a person may not expect.
func (f *first) agreeToRemoval(ctx context.Context, rec arbiter.Record) error {
	var questions []string
	f.show("Remove any learner, the agent, the pair token and the record.")
	if hasLeft := rec.Drain && !rec.HandOver; rec.ID != "" && !hasLeft {
		f.show("The other member was not drained. If its agent comes back, it may rejoin, and then " +
			"this etcd stops writing whenever that member is down.")
		questions = append(questions, "treat the other machine as gone for good")
	}
	if f.restarts {
		f.showChanges(f.edit.Changes)
		f.show("Delete twok's certificates. Clients on other machines that use them lose etcd. " +
			"A proxy that uses them here is pointed to this member, and restarted.")
		f.showRestart(ctx)
		questions = append(questions, "restart etcd without twok's certificates")
	}
	if len(questions) == 0 {
		return nil
	}
	return f.confirm(ctx, strings.Join(questions, ", and "))
}

func (f *first) unbind(ctx context.Context, c *cluster, register arbiter.Register) error {
	rec, _, err := c.readRecord(ctx, register)
	if err != nil {
		return err
	}
	if err := f.agreeToRemoval(ctx, rec); err != nil {
		return err
	}
	if f.Print != nil {
		return nil
	}
	if err := c.removeLearners(ctx); err != nil {
		return err
	}
	if err := f.removeAgent(ctx); err != nil {
		return err
	}
	// The token goes first, because no later agent accepts a token without its record (P3).
	ctx, cancel := context.WithTimeout(ctx, 4*callTimeout)
	defer cancel()
	for _, key := range []string{pairtoken.Key, digest.Key, etcdapi.NudgeKey, pairinvitation.Key} {
		if _, err := c.Delete(ctx, key); err != nil {
			return fmt.Errorf("delete %s: %w", key, err)
		}
	}
	rec, version, err := c.readRecord(ctx, register)
	if err != nil || rec.ID == "" {
		return err
	}
	ended := arbiter.Ended(rec.ID, "twok pair remove", time.Now())
	return force.Case{Record: rec, Version: version}.EndRecord(ctx, callTimeout, register, ended)
}
