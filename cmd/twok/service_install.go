package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// installation is one run of twok service install.
type installation struct {
	*cli.Context
	systemd.Plan
	kind  serviceKind
	given []string // the variables that this run has set
	next  []string // lines that say what to do next

	checkEnv []string      // what the unit adds to the settings
	checkDir string        // the unit's working directory
	command  []string      // what the agent supervises
	election time.Duration // etcd's timeout
}

func (k serviceKind) install(c *cli.Context) error {
	if err := mayManage(c); err != nil {
		return err
	}
	in, err := k.prepare(c)
	if err != nil {
		return err
	}
	if c.Bool("print") {
		return in.Print(c.App.Writer)
	}
	if in.User.Missing {
		fmt.Fprintln(c.App.ErrWriter, "creating the user", in.User.Name)
		if in.User, err = systemd.Create(c.Context, in.User.Name); err != nil {
			return ui.Hint(err, "create that user, or give --run-as")
		}
	}
	if !c.Bool("skip-check") {
		if err := in.check(); err != nil {
			return err
		}
	}
	changed, err := in.Apply(c.Context, c.App.ErrWriter)
	if err != nil {
		return ui.Hint(err, "correct the cause, and run the same command again")
	}
	state, err := in.wait()
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return ui.PrintJSON(c.App.Writer, struct {
			Unit    string   `json:"unit"`
			Changed bool     `json:"changed"`
			State   string   `json:"state"`
			Next    []string `json:"next"`
		}{in.Name, changed, state, append([]string{}, in.next...)})
	}
	if !changed {
		fmt.Fprintln(c.App.ErrWriter, "nothing had to be changed")
	}
	lines := append([]string{in.Name + " runs: " + state}, in.next...)
	_, err = fmt.Fprintln(c.App.Writer, strings.Join(lines, "\n"))
	return err
}

// prepare makes the plan, and changes nothing.
func (k serviceKind) prepare(c *cli.Context) (in *installation, err error) {
	if c.Duration("wait") < 0 {
		return nil, ui.UsageError("--wait is %v: it must not be negative", c.Duration("wait"))
	}
	in = &installation{Context: c, kind: k}
	in.Name = k.unitName()
	if in.Program, err = os.Executable(); err != nil {
		return nil, err
	}
	if in.Unit, err = systemd.Shipped(k.unit, in.Program); err != nil {
		return nil, err
	}
	if in.Settings, err = systemd.ReadSettings(k.settings); err != nil {
		return nil, settingsError(err)
	}
	if err := in.takeFlags(); err != nil {
		return nil, err
	}
	if k.plan != nil {
		if err := k.plan(in); err != nil {
			return nil, err
		}
	}
	for _, f := range k.command().Flags {
		if s, ok := f.(*setting.Setting); ok && s.IsMissing() && in.get(s.Name) == "" {
			return nil, ui.Hint(ui.UsageError("%s needs --%s", c.Command.HelpName, s.Name),
				fmt.Sprintf("for example: %s %s", c.Command.HelpName, k.example))
		}
	}
	if k.health != "" {
		in.byDefault("health-listen", k.health)
	}
	if err := in.chooseUser(); err != nil {
		return nil, err
	}
	in.Unit.RunAs(in.User)
	in.Unit.Reveal(in.Program, in.get("config-dir"))
	if !strings.Contains(in.Unit.String(), "EnvironmentFile="+k.settings+"\n") {
		in.Unit.Set("EnvironmentFile", k.settings)
	}
	return in, in.keepFiles()
}

// variable is the name that a flag has in the settings.
func (k serviceKind) variable(flag string) string {
	return variable(&cli.Command{Name: k.name}, flag)
}

// value is a setting as the service gets it: from its environment, or else from its --config-dir.
func (k serviceKind) value(s *systemd.Settings, flag string) string {
	// The command's own check reports a directory that cannot be read.
	files, _ := setting.ReadDir(s.Get(k.variable("config-dir")))
	return cmp.Or(s.Get(k.variable(flag)), files[flag])
}

func (in *installation) get(flag string) string { return in.kind.value(in.Settings, flag) }

func (in *installation) byDefault(flag, value string) {
	if in.get(flag) == "" {
		in.Settings.Set(in.kind.variable(flag), value)
	}
}

// The variables whose values are paths, by how their names end.
var (
	secretVariable = regexp.MustCompile(`_(TOKENS?|PASSWORD|USERS|ACCESS|CREDENTIALS)_FILE$`)
	keyVariable    = regexp.MustCompile(`_KEY(_FILE)?$|KUBECONFIG$|^AWS_CONFIG_FILE$`)
	publicVariable = regexp.MustCompile(`_(CERT|CA)(_FILE|_BUNDLE)?$`)
	placeVariable  = regexp.MustCompile(`_(DIR|TRACE)$`)
)

// secrecy says whether a variable names a file that the service reads, and who else may read it.
func secrecy(variable string) (systemd.Secrecy, bool) {
	switch {
	case strings.HasSuffix(variable, "_ACCESS_KEY"): // the secret itself
	case variable == "AWS_WEB_IDENTITY_TOKEN_FILE": // it is renewed where it is
		return systemd.Key, true
	case secretVariable.MatchString(variable):
		return systemd.Secret, true
	case keyVariable.MatchString(variable):
		return systemd.Key, true
	case publicVariable.MatchString(variable):
		return systemd.Public, true
	}
	return 0, false
}

// takeFlags puts what was given, by flags or by variables, into the settings.
func (in *installation) takeFlags() (err error) {
	for _, f := range in.kind.settingFlags() {
		name := f.Names()[0]
		if !in.IsSet(name) || name == hostFlag {
			continue
		}
		value := in.String(name)
		if _, ok := f.(*cli.StringSliceFlag); ok {
			value = strings.Join(in.StringSlice(name), ",")
		}
		err = errors.Join(err, in.give(in.kind.variable(name), value))
	}
	return err
}

// give sets a variable. A path becomes absolute, because the service runs in another directory.
func (in *installation) give(variable, value string) (err error) {
	if _, isFile := secrecy(variable); value != "" && (isFile || placeVariable.MatchString(variable)) {
		value, err = filepath.Abs(value)
	}
	in.Settings.Set(variable, value)
	in.given = append(in.given, variable)
	return err
}

// copyPath is where the copy of a variable's file goes: TWOK_ARBITER_TOKEN_FILE to arbiter-token.
func (k serviceKind) copyPath(variable string) string {
	name := strings.TrimSuffix(strings.TrimPrefix(variable, "TWOK_"), "_FILE")
	name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	if s, _ := secrecy(variable); s == systemd.Public {
		name += ".crt"
	}
	if k.name != "agent" && !strings.HasPrefix(name, k.name+"-") { // they share a directory
		name = k.name + "-" + name
	}
	return filepath.Join(filepath.Dir(k.settings), name)
}

// copies are the files that an installation has copied, or has found under those names.
func (k serviceKind) copies(s *systemd.Settings) (paths []string) {
	for _, v := range s.Environ() {
		if name, value, _ := strings.Cut(v, "="); value == k.copyPath(name) {
			paths = append(paths, value)
		}
	}
	return paths
}

// keepFiles lets the service read the files that its settings name. Only a file that was given just
// now is copied, because root would copy whatever the writer of an older settings file named.
func (in *installation) keepFiles() error {
	for _, v := range in.Settings.Environ() {
		name, path, _ := strings.Cut(v, "=")
		s, isFile := secrecy(name)
		if !isFile {
			continue
		}
		to := in.kind.copyPath(name)
		if !slices.Contains(in.given, name) && path != to {
			to = ""
		}
		if err := in.Keep(name, s, to); err != nil {
			return ui.UsageError("%s: %w", name, err)
		}
	}
	return nil
}

// chooseUser takes --run-as, or the user whom the plan has chosen, or that of the installed unit,
// or that of the shipped one. Only the service's own user, such as twok-arbiter, is ever created.
func (in *installation) chooseUser() (err error) {
	name, own := in.String("run-as"), "twok-"+in.kind.name
	if name == "" && in.User.Name != "" {
		return nil
	}
	if name == "" {
		installed, err := installedUnit(in.Name)
		if err != nil {
			return err
		}
		u := cmp.Or(installed, in.Unit)
		// A dynamic user could not own the files of the secrets.
		if name = cmp.Or(u.Get("User"), "root"); u.Get("DynamicUser") != "" {
			name = own
		}
	}
	if in.User, err = systemd.Lookup(name); err == nil && in.User.Missing && name != own {
		err = ui.Hint(ui.UsageError("this machine has no user %q", name), "create it, or give --run-as")
	}
	return err
}

// unitDir is a variable for tests.
var unitDir = systemd.UnitDir

// installedUnit is nil if there is none.
func installedUnit(name string) (*systemd.Unit, error) {
	text, err := os.ReadFile(filepath.Join(unitDir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return systemd.ParseUnit(string(text)), err
}

// check runs the command's own check as the service's user.
func (in *installation) check() (err error) {
	fmt.Fprintf(in.App.ErrWriter, "checking the %s's settings as the user %s\n",
		in.kind.name, in.User.Name)
	trial, err := in.Try()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, trial.Close()) }()
	if in.kind.check != nil {
		return in.kind.check(in, trial)
	}
	out, err := in.runCheck(trial, in.kind.name, "--check")
	fmt.Fprint(in.App.ErrWriter, out)
	return err
}

// runCheck returns what the program prints on stdout, and its error with its hint and exit code.
func (in *installation) runCheck(trial *systemd.Trial, args ...string) (string, error) {
	var said strings.Builder
	cmd := trial.Command(in.Context.Context, args...)
	cmd.Env, cmd.Dir, cmd.Stderr = append(cmd.Env, in.checkEnv...), cmp.Or(in.checkDir, "/"), &said
	out, err := trial.Output(cmd)
	return trial.Original(string(out)),
		in.checkError(err, cmd.ProcessState.ExitCode(), trial.Original(said.String()))
}

func (in *installation) checkError(err error, code int, said string) error {
	_, text, refused := strings.Cut(said, "twok: error: ")
	text, remedy, _ := strings.Cut(strings.TrimSpace(text), "\nhint: ")
	switch {
	case in.Err() != nil:
		return in.Err()
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission):
		return ui.Hint(fmt.Errorf("the user %s cannot run %s: %w", in.User.Name, in.Program, err),
			"install the package, or run `make install`, and use that twok")
	case !refused:
		return fmt.Errorf("the check failed: %w: %s", err, said)
	case strings.Contains(text, "permission denied"):
		remedy = "let the user " + in.User.Name + " read it, or give --run-as"
	}
	err = ui.Hint(fmt.Errorf("nothing was installed: %s", text), remedy)
	if code == ui.ExitUsage {
		return ui.WithCode(err, ui.ExitUsage)
	}
	return err
}

func (in *installation) wait() (string, error) {
	if in.Duration("wait") == 0 {
		return "started, and not waited for", nil
	}
	ready := in.kind.ready
	if ready == nil {
		ready = readyz
	}
	ctx, cancel := context.WithTimeout(in.Context.Context, in.Duration("wait"))
	defer cancel()
	state, err := systemd.Wait(ctx, in.Name, in.App.ErrWriter,
		func(ctx context.Context) (string, bool) { return ready(in, ctx) })
	return state, ui.Hint(err, fmt.Sprintf("it stays installed: see `journalctl -u %s`, "+
		"or undo it with `twok service remove %s`", in.Name, in.kind.name))
}
