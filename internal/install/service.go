package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"

	"twok/internal/daemon/setting"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// Service is a command that can run as a systemd service. A command with --check and
// --health-listen needs none of the functions.
type Service struct {
	Name         string
	SettingsFile string // the unit's EnvironmentFile
	HealthListen string // the default of --health-listen; empty: the command has no such flag

	unit   string // below deploy
	prefix string // what the command's variables have between TWOK_ and the flag's name

	// plan completes the plan, after the given settings were put into it.
	plan func(context.Context, *installation) error
	// check runs the command's own check. Nil: the command with --check.
	check func(context.Context, *installation, *systemd.Trial) error
	// ready asks the service whether it works. Nil: /readyz.
	ready func(context.Context, *installation) (text string, ok bool)
	// planRemoval completes what is removed, or refuses.
	planRemoval func(context.Context, RemoveOptions, *systemd.Settings, *systemd.Removal) error
}

// Proxy is the service of twok proxy.
func Proxy() Service {
	return Service{Name: "proxy", unit: "systemd/twok-proxy.service", prefix: "proxy-",
		SettingsFile: "/etc/twok/proxy.env", HealthListen: "127.0.0.1:7446"}
}

// Endpoints is the service of twok endpoints.
func Endpoints() Service {
	return Service{Name: "endpoints", unit: "systemd/twok-endpoints.service", prefix: "endpoints-",
		SettingsFile: "/etc/twok/endpoints.env", HealthListen: "127.0.0.1:7382"}
}

// Leader is the service of twok leader.
func Leader() Service {
	return Service{Name: "leader", unit: "systemd/twok-leader.service",
		SettingsFile: "/etc/twok/leader.env", HealthListen: "127.0.0.1:7381", plan: planLeader}
}

// planLeader runs the service as etcd's user, who can read etcd's process and certificates.
func planLeader(ctx context.Context, in *installation) error {
	etcd, err := etcdprocess.FindLocal(ctx, in.get("data-dir"))
	if err != nil {
		return nil // the check says so if the given settings are not enough
	}
	in.setDefault("data-dir", etcd.DataDir) // another etcd may come to this machine
	in.adaptTo(etcd)
	in.Unit.AllowPaths(etcd.DataDir)
	if installed, err := installedUnit(in.Name); installed != nil || err != nil {
		return err // it keeps its user
	}
	in.User, err = systemd.AccountOf(etcd.PID)
	if err != nil {
		return fmt.Errorf("etcd's user: %w", err)
	}
	return nil
}

// UnitName is the name of the service's unit.
func (svc Service) UnitName() string { return path.Base(svc.unit) }

// Variable is the name that a flag has in the service's settings.
func (svc Service) Variable(flag string) string { return setting.Variable(svc.prefix + flag) }

// value is a setting as the service gets it: from its environment, or else from its --config-dir.
func (svc Service) value(s *systemd.Settings, flag string) string {
	// The command's own check reports a directory that cannot be read.
	files, _ := setting.ReadDir(s.Get(svc.Variable("config-dir")))
	return cmp.Or(s.Get(svc.Variable(flag)), files[flag])
}

// MayManage refuses unless this is root on a machine that systemd runs. command is for the message.
func MayManage(command string) error {
	switch {
	case os.Geteuid() != 0:
		return ui.Hint(fmt.Errorf("%s needs root", command),
			"run it with sudo; --print shows what it would do")
	case !systemd.Booted():
		return ui.Hint(errors.New("systemd does not run this machine"),
			"--print shows the settings for another service manager; for pods see docs/kubernetes.md")
	}
	return nil
}

func settingsError(err error) error {
	if errors.Is(err, os.ErrPermission) {
		return ui.Hint(err, "only root can read the settings: run it with sudo")
	}
	return ui.Hint(err, "correct that file, or remove it")
}
