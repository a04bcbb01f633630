package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"twok/internal/daemon/setting"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

const superviseUnit = "twok-etcd.service"

// planSupervise plans the agent as etcd's parent, in place of etcd's own unit. It returns etcd's
// data directory.
func planSupervise(ctx context.Context, in *installation) (dataDir string, err error) {
	if err := in.checkRejoinAfterRestart(ctx); err != nil {
		return "", err
	}
	in.Name = superviseUnit
	in.command = slices.Clone(in.options.EtcdCommand)
	in.command[0], err = exec.LookPath(in.command[0])
	if err == nil {
		in.command[0], err = filepath.Abs(in.command[0])
	}
	if err != nil {
		return "",
			ui.Hint(ui.WithCode(err, ui.ExitUsage), "the first argument after -- must be the etcd binary")
	}
	in.Unit, err = systemd.Shipped("systemd/"+superviseUnit, in.Program)
	if err != nil {
		return "", err
	}
	running, err := in.findEtcd(ctx)
	if err != nil && !errors.Is(err, etcdprocess.ErrNotRunning) {
		return "", etcdsettings.Explain(err)
	}
	if err := in.replaceUnit(ctx, running); err != nil {
		return "", err
	}
	dataDir, err = in.commandDataDir()
	if err != nil {
		return "", err
	}
	if running.PID != 0 && !sameFile(dataDir, running.DataDir) {
		return "", ui.Hint(ui.UsageError("etcd is running with the data directory %s, "+
			"but the command after -- would use %s",
			running.DataDir, dataDir),
			"pass etcd's own command, which `systemctl cat "+running.Unit+"` shows")
	}
	in.User, err = etcdAccount(running, dataDir)
	if err != nil {
		return "", err
	}
	in.Dirs = append(in.Dirs, dataDir)
	in.Unit.Set("ExecStart",
		systemd.Command(append([]string{in.Program, "agent", "--"}, in.command...)...))
	in.Unit.AllowPaths(in.command[0], in.checkDir)
	// systemd would give /var/lib/etcd to the user, whichever directory etcd has.
	in.Unit.Set("StateDirectory")
	in.Unit.Set("StateDirectoryMode")
	// etcd may write elsewhere too, for example its log.
	in.Unit.Set("ProtectSystem", "full")
	return dataDir, in.addStandIn(dataDir)
}

// checkRejoinAfterRestart refuses a mode in which the next agent would leave the member out, after
// this one has handed over.
func (in *installation) checkRejoinAfterRestart(ctx context.Context) error {
	mode := in.get("mode")
	if in.options.SkipCheck || mode != "observe" && mode != "off" {
		return nil
	}
	onStop, onStopErr := in.service.Setting("on-stop")
	listen, listenErr := in.service.Setting("health-listen")
	if err := cmp.Or(onStopErr, listenErr); err != nil || onStop != "hand-over" {
		return err
	}
	// An agent that does not answer does not hand over.
	st, _, err := AgentHealth(ctx, cmp.Or(listen, in.service.HealthListen))
	if err != nil || !st.Armed || st.Etcd.Mode != "supervise" {
		return nil
	}
	return ui.Hint(fmt.Errorf("this member would hand over when %s restarts, "+
		"and in mode %s it could not rejoin", superviseUnit, mode),
		"run `twok pause`, this command with --skip-check, and `twok resume`; "+
			"writes stop while etcd restarts")
}

// addStandIn makes etcd's own unit a second name for the agent's. With Conflicts= instead, a script
// that restarts it, or a client that wants it, would stop the agent and start a removed etcd.
func (in *installation) addStandIn(dataDir string) error {
	in.Obsolete = dropIns()
	if in.StandIn == "" {
		return nil
	}
	text, err := in.shippedDropIn("etcd-stand-in.conf", dataDir)
	if err != nil {
		return err
	}
	in.putDropIn(in.StandIn, text)
	standIn := func(path string) bool { return path == in.DropIns[0].Path }
	in.Obsolete = slices.DeleteFunc(in.Obsolete, standIn)
	in.Unit.Set("Conflicts")
	in.Unit.Set("After", "network-online.target")
	in.Unit.Set("Wants", "network-online.target "+in.StandIn)
	in.Unit.Append("", "# systemd ignores this section. twok finds etcd's own unit by it.",
		"[X-Twok]", "Conflicts="+in.StandIn)
	return nil
}

// separateVariables keeps what the settings have for the arbiter away from etcd. A variable that
// etcd's own unit sets keeps that value, for both processes.
func (in *installation) separateVariables(etcdUnit systemd.State) {
	shared := etcdsettings.ForArbiter(in.checkEnv)
	for _, name := range etcdsettings.ForArbiter(etcdUnit.Environment) {
		in.Settings.Set(name, "") // a file of variables would win over Environment=
	}
	private := etcdsettings.Private(shared, in.Settings.Environ())
	variable := setting.Variable("private-variables") + "=" + strings.Join(private, ",")
	in.checkEnv = append(in.checkEnv, variable)
	in.Unit.Set("Environment", systemd.Words(append(etcdUnit.Environment, variable)...))
}

// replaceUnit finds etcd's own unit, and takes over its variables and its working directory.
func (in *installation) replaceUnit(ctx context.Context, running etcdprocess.Local) error {
	installed, err := installedUnit(superviseUnit)
	former := running.Unit
	switch {
	case err != nil:
	case installed != nil && (former == superviseUnit || running.PID == 0):
		former = installed.Get("Conflicts")
	case running.PID == 0 || former == superviseUnit:
		former, err = stoppedEtcdUnit(ctx)
	case former == "":
		err = ui.Hint(fmt.Errorf("etcd is process %d, which is not managed by a systemd unit",
			running.PID),
			"stop that etcd and whatever restarts it; or omit -- to run the agent alongside it")
	case running.Container != "":
		err = ui.Hint(fmt.Errorf("etcd is process %d, which %s runs in a container", running.PID, former),
			"omit -- to run the agent alongside it")
	}
	in.Replaces = []string{agentUnit}
	in.Unit.Set("EnvironmentFile", in.service.SettingsFile)
	if err != nil || former == "" {
		in.separateVariables(systemd.State{})
		return err
	}
	s, err := systemd.Show(ctx, former)
	if err != nil {
		return err
	}
	s.EnvironmentFiles = slices.DeleteFunc(s.EnvironmentFiles, // an earlier release has added it
		func(file string) bool { return strings.TrimPrefix(file, "-") == in.service.SettingsFile })
	in.checkEnv, err = s.Environ()
	if err != nil {
		return fmt.Errorf("the environment variables of %s: %w", former, err)
	}
	in.Replaces = append(in.Replaces, former)
	in.Unit.Rename("etcd.service", former)
	in.Unit.Set("EnvironmentFile", append([]string{in.service.SettingsFile}, s.EnvironmentFiles...)...)
	in.separateVariables(s)
	if s.Loaded {
		in.StandIn = former
	}
	in.checkDir = s.Directory
	if s.Directory != "" {
		in.Unit.Set("WorkingDirectory", s.Directory)
	}
	return nil
}

// commandDataDir is the data directory that etcd's command has in the unit.
func (in *installation) commandDataDir() (string, error) {
	etcd, err := etcdprocess.Commanded(in.command, append([]string{}, in.checkEnv...))
	if err != nil {
		return "", etcdsettings.Explain(err)
	}
	etcd.WorkDir = in.checkDir
	in.adaptTo(etcd)
	dataDir := in.get("data-dir")
	if etcd.DataDir != "" {
		dataDir = etcd.Path(etcd.Flags.DataDir)
	}
	if !filepath.IsAbs(dataDir) {
		return "", ui.Hint(ui.UsageError("etcd's command does not specify an absolute data directory"),
			"pass an absolute --data-dir to etcd; if the command is a wrapper, pass it to the agent")
	}
	return dataDir, nil
}

// etcdAccount is the user of the etcd that runs, or the owner of its data, or etcd, or root.
func etcdAccount(running etcdprocess.Local, dataDir string) (systemd.Account, error) {
	if running.PID != 0 {
		return accountOf(running), nil
	}
	if owner, err := systemd.OwnerOf(dataDir); !errors.Is(err, os.ErrNotExist) {
		return owner, err
	}
	user, err := systemd.Lookup("etcd")
	if user.Missing {
		user = systemd.Root
	}
	return user, err
}

func sameFile(a, b string) bool {
	one, err := os.Stat(a)
	other, oerr := os.Stat(b)
	return cmp.Or(err, oerr) == nil && os.SameFile(one, other)
}
