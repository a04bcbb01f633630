package grow

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install"
	"twok/internal/install/etcdunit"
	"twok/internal/install/systemd"
	"twok/internal/pair/stores"
	pairtoken "twok/internal/pair/token"
	"twok/internal/paircert"
	"twok/internal/ui"
)

// first is one run of Init.
type first struct {
	*run
	etcd   etcdprocess.Local // as it runs
	member etcdapi.Member
	draft  *draft
	next   etcdprocess.Local // with the draft's settings
	edit   *etcdunit.Edit    // nil: no setting changes

	restarts     bool
	hasPasswords bool
	pending      []string // the settings that a person has changed since etcd's start
}

// Init prepares the only member of a cluster for a second one.
func Init(ctx context.Context, o Options) (Result, error) {
	r, err := newRun(o)
	if err != nil {
		return Result{}, err
	}
	f := &first{run: r}
	f.etcd, err = f.findRunning(ctx)
	if err != nil {
		return Result{}, err
	}
	c, err := connect(ctx, f.accessTo(f.etcd))
	if file := f.etcd.Flags.ConfigFile; err != nil && file != "" {
		err = ui.Hint(errors.New(err.Error()),
			ui.HintOf(err)+"; if you have edited "+file+", restart etcd first")
	}
	if err != nil {
		return Result{}, err
	}
	c.Close() // an open connection would delay etcd's stop
	switch {
	case len(c.voters) == 2 && install.Agent().IsInstalled():
		return Result{State: "This etcd has its second member, so nothing was changed.",
			Next: []string{"`twok status` shows whether the pair is protected."}}, nil
	case len(c.voters) > 1:
		return Result{}, ui.Hint(fmt.Errorf("this etcd already has %d voters", len(c.voters)),
			"on each of two, run `twok service install agent --join`; with more, see docs/leader.md")
	}
	f.member = c.voters[0]
	f.hasPasswords = c.hasPasswords
	if c.wasPair && install.Agent().IsInstalled() {
		return f.invite(ctx)
	}
	agent := f.agentOptions(ctx, install.Single, nil, "")
	// All clusters that began with etcd's default peer URL have the same IDs, so nothing but the name
	// would keep two of them from using one record.
	agent.RecordSuffix = "." + arbiter.NewID()[:8]
	if f.Print != nil {
		agent.RecordSuffix = ".RANDOM" // the real run draws its own
	}
	return f.prepare(ctx, agent)
}

// invite does not touch the etcd of a survivor, which has the only copy.
func (f *first) invite(ctx context.Context) (Result, error) {
	running, err := f.etcd.Given()
	if err != nil {
		return Result{}, err
	}
	f.draft = newDraft(running.Values)
	f.draft.set(clientPort.advertise, strings.Join(f.member.ClientURLs, ","))
	if len(f.draft.advertised(clientPort)) == 0 {
		return Result{}, errors.New("etcd's --advertise-client-urls has no URL for another machine")
	}
	f.next = f.etcd
	return f.withJoinCommand(ctx, Result{State: "This member leads alone."})
}

func (f *first) withJoinCommand(ctx context.Context, r Result) (_ Result, err error) {
	r.Command = f.joinCommand()
	r.Next, err = install.BackupAdvice()
	if err != nil {
		return r, err
	}
	r.Next = append(r.Next,
		"Install the same etcd on the second machine, and run this command there.")
	if f.draft.hasOwnFiles() || f.hasPasswords {
		r.Next = append(r.Next,
			"Each file that it names must exist there, and so must that member's own certificates.")
	}
	if open := f.draft.unguarded(bothPorts, f.hasPasswords); len(open) > 0 {
		r.Next = append(r.Next, "It has --insecure, because anybody who reaches this machine can use "+
			"etcd's "+strings.Join(open, " port and ")+" port. The second member's will be as open.")
	}
	if f.Print == nil {
		r.Invitation, err = f.invitation(ctx)
	}
	return r, err
}

func (r *run) findRunning(ctx context.Context) (etcdprocess.Local, error) {
	etcd, err := install.FindEtcd(ctx, r.setting("data-dir"))
	switch {
	case errors.Is(err, etcdprocess.ErrNotRunning):
		return etcd, ui.Hint(errors.New("etcd is not running on this machine"),
			"start it; docs/tasks/new-etcd.md explains how to set one up")
	case err != nil:
		return etcd, etcdsettings.Explain(err)
	case etcd.Pod:
		return etcd, errInPod
	}
	return etcd, nil
}

var errInPod = ui.Hint(errors.New("this etcd runs in a pod, so its platform changes its members"),
	"with kubeadm, follow docs/tasks/grow-kubeadm.md")

func (f *first) prepare(ctx context.Context, o install.Options) (Result, error) {
	agent, err := install.Agent().Prepare(ctx, o)
	if err != nil {
		return Result{}, err
	}
	if err := f.plan(ctx, stores.Host(agent.Setting("arbiter"))); err != nil {
		return Result{}, err
	}
	if f.Print != nil {
		f.showPlan(ctx)
		return Result{}, agent.Print(f.Print)
	}
	if err := agent.Check(ctx, curedByInit(f.edit != nil, f.restarts)); err != nil {
		return Result{}, err
	}
	f.showPlan(ctx)
	if err := f.changeEtcd(ctx); err != nil {
		return Result{}, err
	}
	installed, err := agent.Apply(ctx)
	if err != nil {
		return Result{}, err
	}
	result := Result{State: installed.Unit + " runs: " + installed.State}
	if f.edit != nil {
		result.Changes = f.edit.Changes
	}
	return f.withJoinCommand(ctx, result)
}

func (f *first) changeEtcd(ctx context.Context) (err error) {
	if f.restarts {
		if err := f.confirm(ctx, "restart etcd"); err != nil {
			return err
		}
	}
	if err := f.dropRestoredToken(ctx); err != nil {
		return err
	}
	switch {
	case f.restarts:
		if err = f.issue(); err == nil {
			err = f.restart(ctx)
		}
	case f.edit != nil:
		err = byHand(f.edit.Apply(ctx, f.Log), f.edit.Changes)
	}
	if err != nil {
		return err
	}
	return f.updatePeerURLs(ctx)
}

// dropRestoredToken deletes the token that a snapshot has brought along. If the cluster has kept
// its ID, that token would count again once etcd's starts have raised the term (P3).
func (f *first) dropRestoredToken(ctx context.Context) error {
	c, err := connect(ctx, f.accessTo(f.etcd))
	if err != nil {
		return err
	}
	defer c.Close()
	if c.restoredToken == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	isSame := clientv3.Compare(clientv3.ModRevision(pairtoken.Key), "=", c.restoredToken)
	_, err = c.Txn(ctx).If(isSame).Then(clientv3.OpDelete(pairtoken.Key)).Commit()
	return err
}

// issue keeps the CAs of an earlier run.
func (f *first) issue() error {
	cas, err := installedAuthorities()
	for _, p := range f.draft.issuedPorts() {
		if err == nil && cas[p.kind].Key == nil {
			cas[p.kind], err = paircert.NewAuthority(p.kind, time.Now())
		}
	}
	if err != nil {
		return err
	}
	return cas.issue(paircert.Installed, f.draft, f.etcdUser())
}

func (f *first) etcdUser() systemd.Account {
	return systemd.AccountOf(f.etcd.UID, f.etcd.GID, f.etcd.Groups...)
}

// plan begins at the settings of etcd's next start, so that a person's changes and twok's need only
// one restart together.
func (f *first) plan(ctx context.Context, arbiterHost string) error {
	running, err := f.etcd.Given()
	if err != nil {
		return err
	}
	unit, unitErr := f.unitOf(ctx, f.etcd)
	if err := f.decide(ctx, running, unit, arbiterHost); err != nil {
		return err
	}
	f.restarts = f.draft.needsRestart() || !f.servesDraft(ctx, running)
	err = errors.Join(checkFiles(f.next, f.draft), checkPortsAreFree(f.draft),
		f.checkGuards(f.draft, f.hasPasswords),
		checkReadable(ctx, f.etcdUser(), f.next, f.draft, running.Values))
	switch {
	case err != nil:
		return ui.Hint(fmt.Errorf("nothing was changed: %w", err), "see "+page+"#certificates")
	case !f.restarts && (unitErr != nil || len(f.draft.changes) == 0):
		return nil // the check initial-cluster says what a person has to change
	case unitErr != nil && !f.draft.needsRestart():
		return ui.Hint(errors.New("etcd does not run with the addresses in its settings"),
			"restart it, and run the same command again")
	case unitErr != nil:
		return byHand(fmt.Errorf("you have to change and restart etcd: %w", unitErr), f.draft.changes)
	}
	if f.edit, err = unit.Edit(f.draft.changes); err == nil {
		f.edit.NoteAdded(texts(f.draft.bound))
	}
	return byHand(err, f.draft.changes)
}

// unitOf fails unless a restart of the unit starts this very member again.
func (r *run) unitOf(ctx context.Context, etcd etcdprocess.Local) (*etcdunit.Unit, error) {
	if etcd.Unit == "" || etcd.Container != "" {
		return nil, errors.New("it is not started directly by a systemd unit")
	}
	unit, err := r.readUnit(ctx, etcd.Unit)
	switch {
	case err != nil:
		return nil, err
	case !etcdprocess.SamePath(unit.Next.DataDir, etcd.DataDir):
		return nil, fmt.Errorf("%s would start it on %s, but its data is in %s",
			unit.Name, unit.Next.DataDir, etcd.DataDir)
	}
	return unit, nil
}

// decide issues no certificates without a unit, because a container would not see their files.
func (f *first) decide(ctx context.Context, running etcdprocess.Given, unit *etcdunit.Unit,
	arbiterHost string) error {
	values := running.Values
	if unit != nil {
		values = unit.Given.Values
		f.pending = newDraft(values).differsFrom(running.Values)
	}
	peer, err := f.peerFiles()
	if err != nil {
		return err
	}
	before := newDraft(values)
	before.setFiles(peerPort, peer)
	f.next, err = described(f.etcd, before)
	if err != nil {
		return err
	}
	at := findAddress(ctx, f.Address, f.next, before, arbiterHost)
	if unit != nil && at.isGiven {
		at.added = unit.Added()
	}
	f.draft, err = decideFirst(values, at, peer, unit != nil && !f.Insecure)
	if err != nil {
		return err
	}
	f.next, err = described(f.etcd, f.draft)
	return err
}

// peerFiles are the agent's, with paths that etcd can use.
func (r *run) peerFiles() (files etcdsettings.Endpoint, err error) {
	files = r.access().Peer
	for _, path := range []*string{&files.Cert, &files.Key, &files.CA} {
		if *path != "" && err == nil {
			*path, err = filepath.Abs(*path)
		}
	}
	return files, err
}

// servesDraft also looks at what etcd does, because its configuration file may be newer than it is.
func (f *first) servesDraft(ctx context.Context, running etcdprocess.Given) bool {
	for _, p := range bothPorts {
		if running.Values[p.listen] != f.draft.values[p.listen] {
			return false
		}
		for _, u := range f.draft.listeners(p) {
			if !isLocal(u) && !f.etcd.OtherNetwork && !accepts(ctx, u) {
				return false
			}
		}
	}
	return running.Values[peerPort.advertise] == f.draft.values[peerPort.advertise] &&
		sharesURL(f.member.ClientURLs, texts(f.draft.advertised(clientPort)))
}

func (f *first) peerURLs() []string { return texts(parseURLs(f.draft.values[peerPort.advertise])) }

func (f *first) showPlan(ctx context.Context) {
	if f.edit != nil {
		f.showChanges(f.edit.Changes)
	}
	if f.restarts {
		f.showIssued(f.draft)
		f.showRestart(ctx)
	}
	if !etcdapi.SameURLs(f.member.PeerURLs, f.peerURLs()) {
		f.show("Set the peer URL in the member list to " + strings.Join(f.peerURLs(), ",") + ".")
	}
	f.show("Install the agent.")
}

func (f *first) showRestart(ctx context.Context) {
	f.show("Restart " + f.etcd.Unit + " once. Requests fail until etcd is back, which takes about " +
		"8 s if clients have open watches.")
	switch unit, err := etcdprocess.AskSystemd(ctx, f.etcd.Unit); {
	case err != nil:
		f.show("Which other units that restarts is not known: " + ui.OneLine(err.Error()))
	case len(unit.Dependents) > 0:
		f.show("systemd restarts these units along with it: " + strings.Join(unit.Dependents, ", ") + ".")
	}
	if len(f.pending) > 0 {
		f.show("That also applies the earlier changes of " + strings.Join(f.pending, ", ") + ".")
	}
}

// restart goes back to the former settings if etcd exits with the new ones.
func (f *first) restart(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx) // an interruption could leave the machine without its etcd
	if err := f.edit.Apply(ctx, f.Log); err != nil {
		return byHand(err, f.edit.Changes)
	}
	unit := f.etcd.Unit
	waiting, cancel := context.WithTimeout(ctx, f.Wait)
	defer cancel()
	err := systemd.Restart(waiting, f.Log, unit)
	if err == nil {
		_, err = systemd.Wait(waiting, unit, f.Log, func(ctx context.Context) (string, bool) {
			return "etcd to serve", serves(ctx, f.accessTo(f.next))
		})
	}
	if err != nil && waiting.Err() == nil && len(f.edit.Changes) > 0 {
		err = errors.Join(fmt.Errorf("twok's changes of etcd's settings are undone: %w", err),
			f.edit.Undo(ctx, f.Log), systemd.ResetFailed(ctx, unit), systemd.Restart(ctx, f.Log, unit))
	}
	return ui.Hint(err, "see `journalctl -u "+unit+"`, and run the same command again")
}

func (f *first) updatePeerURLs(ctx context.Context) error {
	if etcdapi.SameURLs(f.member.PeerURLs, f.peerURLs()) {
		return nil
	}
	c, err := connect(ctx, f.accessTo(f.next))
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := c.MemberUpdate(ctx, f.member.ID, f.peerURLs()); err != nil {
		return fmt.Errorf("set the peer URL in the member list: %w", err)
	}
	return nil
}

// joinCommand assumes that the second machine has its files at the same paths.
func (f *first) joinCommand() string {
	access := f.accessTo(f.next)
	words := []string{"twok pair join", ui.ShellWord(f.draft.advertised(clientPort)[0].String())}
	if len(f.draft.issuedPorts()) > 0 {
		words = append(words, "--invitation")
	}
	if f.draft.isIssued(clientPort) {
		access.Client = etcdsettings.Endpoint{}
	}
	for _, flag := range [][2]string{
		{"--client-ca", access.Client.CA}, {"--client-cert", access.Client.Cert},
		{"--client-key", access.Client.Key}, {"--user", access.Account.User},
		{"--password-file", access.Account.PasswordFile},
	} {
		if flag[1] != "" {
			words = append(words, flag[0], ui.ShellWord(flag[1]))
		}
	}
	if len(f.draft.unguarded(bothPorts, f.hasPasswords)) > 0 {
		words = append(words, "--insecure")
	}
	return strings.Join(words, " ")
}
