package install

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"twok/internal/daemon/setting"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install/etcdunit"
	"twok/internal/install/systemd"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/preflight"
	"twok/internal/ui"
)

// Options say how a service is installed.
type Options struct {
	// Settings are those of the service's command. The ones that were given are stored.
	Settings setting.Set
	// Values are stored as if they were given, and Defaults where a setting has no value. Both are
	// by flag, for a caller that works settings out.
	Values, Defaults map[string]string
	// Required names the settings that must be given now, or be stored already.
	Required []string
	// EtcdCommand is what an agent is to supervise. Empty: it runs in signal mode.
	EtcdCommand []string
	// Hosts are the names and addresses by which the members reach an arbiter.
	Hosts []string
	// JoinTokenFor is the record for which an arbiter prints a join token. Empty: only a new one does.
	JoinTokenFor string
	// JoinToken returns the one for an agent, and may ask the user for it. Nil: none is used.
	JoinToken func(context.Context) (string, error)

	// NotifyLike is a service whose notification URL an agent takes if it has none. It may be nil.
	NotifyLike *Service

	// RecordSuffix follows the name in the join token, unless the agent has an arbiter already.
	RecordSuffix string
	Stage        Stage // of an agent's member
	// OtherAgent is the first member's report, which the check may not get from a learner. It may be
	// nil.
	OtherAgent *agentreport.Report

	// Confirm asks a person whether to do something. Nil: a script runs this, and gets no question.
	Confirm func(ctx context.Context, action string) error
	Yes     bool // answers also the questions that a script must not skip

	RunAs     string        // the service's user; empty: as the service chooses
	SkipCheck bool          // install without the command's own check
	Wait      time.Duration // until the service works; 0: do not wait
	Log       io.Writer     // gets each step
}

// MissingSetting is the error for one of Options.Required that has no value.
type MissingSetting struct{ Name string }

func (e MissingSetting) Error() string { return "the service needs --" + e.Name }

// Result is what an installation did, and what --json prints.
type Result struct {
	Unit    string   `json:"unit"`
	Changed bool     `json:"changed"`
	State   string   `json:"state"` // of the running service, for people
	Next    []string `json:"next"`  // lines that say what to do next
	// JoinToken is that of an arbiter with the installer's own CA and token. It is a secret.
	JoinToken string `json:"join_token,omitempty"`
}

// installation is one run of twok service install.
type installation struct {
	systemd.Plan
	service   Service
	options   Options
	dryRun    bool     // the plan is only printed
	given     []string // the variables that this run has set; only their files may be copied
	next      []string // as Result.Next
	joinToken string   // likewise

	hooksEtcd bool           // etcd's own unit gets a drop-in
	etcdEdit  *etcdunit.Edit // of etcd's own settings; nil: none
	move      move
	dataDir   string          // etcd's
	cured     preflight.Trait // what the caller puts right after the check

	checkEnv []string // what the unit adds to the settings, which the check needs too
	checkDir string   // the unit's working directory, likewise
	command  []string // what the agent supervises, with the program's absolute path
	// unsureSince is when the agent that is waited for last had another reason than vote-unsure.
	unsureSince time.Time

	isNew             bool // an agent gets the defaults of an installation
	timing            timing
	choosesClaimAfter bool // it is new, and the user has named none

	backups           *backupFacts  // nil: the installer does not choose
	unitWithoutBackup *systemd.Unit // for a choice that the check takes back
}

// PrintInstall shows what Install would write and run, and changes nothing.
func (svc Service) PrintInstall(ctx context.Context, o Options, out io.Writer) error {
	in := &installation{service: svc, options: o, dryRun: true}
	if err := in.prepare(ctx); err != nil {
		return err
	}
	if in.etcdEdit != nil {
		fmt.Fprintln(out, "#", in.describeJoinOnly())
	}
	return in.Print(out)
}

// Install checks the command, writes its files, starts its unit, and waits until it works. The
// caller asks [MayManage] first.
func (svc Service) Install(ctx context.Context, o Options) (Result, error) {
	p, err := svc.Prepare(ctx, o)
	if err != nil {
		return Result{}, err
	}
	if err := p.Check(ctx, 0); err != nil {
		return Result{}, err
	}
	result, err := p.Apply(ctx)
	if err != nil || svc.Name != "agent" {
		return result, err
	}
	advice, err := BackupAdvice()
	result.Next = append(result.Next, advice...)
	return result, err
}

// Prepared is an installation in its steps, for a caller that checks several services before it
// changes anything.
type Prepared struct {
	in     *installation
	before systemd.Snapshot // empty before Apply
}

// Prepare makes the plan, and changes nothing.
func (svc Service) Prepare(ctx context.Context, o Options) (*Prepared, error) {
	in := &installation{service: svc, options: o}
	return &Prepared{in: in}, in.prepare(ctx)
}

// Setting is the value that the service will have for a flag.
func (p *Prepared) Setting(flag string) string { return p.in.get(flag) }

// Print shows what Apply would write and run.
func (p *Prepared) Print(out io.Writer) error { return p.in.Print(out) }

// Check runs the command's own check as the service's user, whom it creates if need be. It does not
// warn of what the caller is about to put right: the checks that have one of the cured traits.
func (p *Prepared) Check(ctx context.Context, cured preflight.Trait) error {
	in := p.in
	in.cured = cured
	if err := in.checkNoOtherAgent(ctx); err != nil {
		return err
	}
	if in.User.Missing {
		fmt.Fprintln(in.options.Log, "creating the user", in.User.Name)
		created, err := systemd.Create(ctx, in.User.Name)
		if err != nil {
			return ui.Hint(err, "create that user, or set --run-as")
		}
		in.User = created
	}
	in.warnOfTamperablePrograms()
	if !in.options.SkipCheck {
		if err := in.check(ctx); err != nil {
			return err
		}
	}
	return in.checkHealthPortIsFree(ctx)
}

// Apply writes the files, starts the unit, and waits until it works. Check comes first.
func (p *Prepared) Apply(ctx context.Context) (_ Result, err error) {
	in := p.in
	if err := in.movePair(ctx); err != nil {
		return Result{}, err
	}
	p.before, err = in.Snapshot()
	if err != nil {
		return Result{}, err
	}
	changed, err := in.Apply(ctx, in.options.Log, p.before)
	if err != nil {
		return Result{}, ui.Hint(err, "fix the cause, and run the same command again")
	}
	changed = in.applyJoinOnly(ctx) || changed
	state, err := in.wait(ctx)
	if err != nil {
		return Result{}, err
	}
	next := append([]string{}, in.next...) // [] in JSON, and not null
	return Result{Unit: in.Name, Changed: changed, State: state, Next: next,
		JoinToken: in.joinToken}, nil
}

// Undo takes Apply back, however far it came. It is not for an agent in supervise mode. An agent
// stays with a new arbiter, because the pair has left the old one.
func (p *Prepared) Undo(ctx context.Context) error {
	if p.in.move == toNewArbiter {
		return nil
	}
	return p.in.Undo(ctx, p.in.options.Log, p.before)
}

// prepare makes the plan, and changes nothing.
func (in *installation) prepare(ctx context.Context) (err error) {
	svc := in.service
	in.Name = svc.UnitName()
	in.Program, err = os.Executable()
	if err != nil {
		return err
	}
	in.Unit, err = systemd.Shipped(svc.unit, in.Program)
	if err != nil {
		return err
	}
	in.Settings, err = systemd.ReadSettings(svc.SettingsFile)
	if err != nil {
		return settingsError(err)
	}
	if err := in.storeGiven(); err != nil {
		return err
	}
	if in.isGiven("user") || in.isGiven("password-file") { // --print and --skip-check run no check
		account := etcdsettings.Account{User: in.get("user"), PasswordFile: in.get("password-file")}
		if _, err := account.Login(); err != nil {
			return ui.WithCode(err, ui.ExitUsage)
		}
	}
	if svc.plan != nil {
		if err := svc.plan(ctx, in); err != nil {
			return err
		}
	}
	for _, name := range in.options.Required {
		if in.get(name) == "" {
			return MissingSetting{name}
		}
	}
	if svc.HealthListen != "" {
		in.setDefault("health-listen", svc.HealthListen)
	}
	if err := in.chooseUser(); err != nil {
		return err
	}
	in.Unit.RunAs(in.User)
	in.Unit.AllowPaths(in.Program, in.get("config-dir"))
	if !strings.Contains(in.Unit.String(), "EnvironmentFile="+svc.SettingsFile+"\n") {
		in.Unit.Set("EnvironmentFile", svc.SettingsFile)
	}
	in.dropURLs()
	if err := in.copyURLs(); err != nil {
		return err
	}
	if svc.Name == "agent" {
		if err := in.separateCopies(); err != nil {
			return err
		}
		in.tidyFormerFiles()
	}
	if err := in.provideFiles(); err != nil {
		return err
	}
	if svc.Name == "agent" {
		in.allowBackupDirectory()
	}
	in.Obsolete = slices.DeleteFunc(in.Obsolete,
		func(path string) bool { return namesFile(in.Settings.Environ(), path) })
	return in.dropUnusedCopies()
}

// chooseUser takes --run-as, or the user whom the plan has chosen, or that of the installed unit,
// or that of the shipped one. Only the service's own user, such as twok-arbiter, is ever created.
func (in *installation) chooseUser() (err error) {
	name := in.options.RunAs
	own := "twok-" + in.service.Name
	if name == "" && in.User.Name != "" {
		return nil
	}
	if name == "" {
		installed, err := installedUnit(in.Name)
		if err != nil {
			return err
		}
		u := cmp.Or(installed, in.Unit)
		name = cmp.Or(u.Get("User"), "root")
		// A dynamic user could not own the files of the secrets.
		if u.Get("DynamicUser") != "" {
			name = own
		}
	}
	in.User, err = systemd.Lookup(name)
	if err == nil && in.User.Missing && name != own {
		err = ui.Hint(ui.UsageError("this machine has no user %q", name), "create it, or set --run-as")
	}
	return err
}
