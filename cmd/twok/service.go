package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// serviceKind is a command that can run as a systemd service. A command with --check and
// --health-listen needs only the fields up to health.
type serviceKind struct {
	name     string
	command  func() *cli.Command
	unit     string // below deploy
	settings string // the unit's EnvironmentFile
	example  string // flags, for the help
	health   string // the default of --health-listen

	about string            // more help
	flags func() []cli.Flag // beside those of the command
	// defaults are, by flag, what the help shows in place of the command's own default.
	defaults map[string]string
	// plan completes the plan, after the given settings were put into it.
	plan func(*installation) error
	// check runs the command's own check. Nil: the command with --check.
	check func(*installation, *systemd.Trial) error
	// ready asks the service whether it works. Nil: /readyz.
	ready func(*installation, context.Context) (text string, ok bool)
	// removal completes what is removed, or refuses.
	removal func(*cli.Context, *systemd.Settings, *systemd.Removal) error
}

// serviceKinds are the services. To add one, add it to the list.
func serviceKinds() []serviceKind {
	return []serviceKind{
		agentService(),
		{name: proxyName, command: proxyCommand, unit: "systemd/twok-proxy.service",
			settings: "/etc/twok/proxy.env", health: "127.0.0.1:7446",
			example: "--servers a:6443,b:6443,c:6443"},
		{name: endpointsName, command: endpointsCommand, unit: "systemd/twok-endpoints.service",
			settings: "/etc/twok/endpoints.env", health: "127.0.0.1:7382",
			example: "--server https://127.0.0.1:7445 --kubeconfig FILE"},
		{name: "leader", command: leaderCommand, unit: "systemd/twok-leader.service",
			settings: "/etc/twok/leader.env", health: "127.0.0.1:7381",
			example: "--weight 10", plan: planLeader},
		arbiterService(),
	}
}

func serviceCommand() *cli.Command {
	install := &cli.Command{Name: "install", Usage: "check a command, and let systemd run it"}
	remove := &cli.Command{Name: "remove", Usage: "stop a service and remove its unit; data stay"}
	for _, k := range serviceKinds() {
		install.Subcommands = append(install.Subcommands, k.installCommand())
		remove.Subcommands = append(remove.Subcommands, k.removeCommand())
	}
	return &cli.Command{
		Name: "service", Usage: "install and remove twok's systemd services",
		Description: `At the third place, and then at both members:

   twok service install arbiter --host arbiter.example
   twok service install agent --arbiter https://arbiter.example:7379/my-pair`,
		Subcommands: []*cli.Command{install, remove},
	}
}

func (k serviceKind) unitName() string { return path.Base(k.unit) }

// settingFlags are the flags that become settings of the service. None is required, because an
// earlier installation may have set it.
func (k serviceKind) settingFlags() []cli.Flag {
	flags := slices.DeleteFunc(k.command().Flags, func(f cli.Flag) bool {
		return typed[f.Names()[0]] || f.Names()[0] == "json"
	})
	for _, f := range flags {
		switch f := f.(type) {
		case *setting.Setting:
			f.Optional().Default(cmp.Or(k.defaults[f.Name], f.DefaultText))
			if f.Name == "health-listen" {
				f.DefaultText = k.health
			}
		case *cli.StringFlag:
			f.Required, f.DefaultText = false, cmp.Or(k.defaults[f.Name], f.DefaultText)
			if f.Name == "health-listen" {
				f.DefaultText = k.health
			}
		case *cli.DurationFlag:
			f.DefaultText = cmp.Or(k.defaults[f.Name], f.DefaultText)
		}
	}
	if k.flags != nil {
		flags = append(flags, k.flags()...)
	}
	return flags
}

func (k serviceKind) installCommand() *cli.Command {
	own := k.command()
	return &cli.Command{
		Name: k.name, Usage: own.Usage, ArgsUsage: own.ArgsUsage,
		Description: fmt.Sprintf(`   twok service install %s %s

Runs the command's check, writes the settings to %s, starts the unit
%s, and waits until it works. Nothing is installed if the check refuses.

It can be repeated. Settings that are not given again stay, and an empty text removes one. The
service is restarted only if its settings, its unit or the program have changed. Tokens, passwords
and files from a home or temporary directory are copied to %s, secrets with mode 0600.
%s
Exit codes:
0   the service works
1   the check refused, the service does not work yet, or any other error
2   wrong usage`, k.name, k.example, k.settings, k.unitName(), path.Dir(k.settings), k.about),
		Flags: append(k.settingFlags(),
			&cli.BoolFlag{Name: "print", Usage: "show what would be written and run, and change nothing"},
			&cli.BoolFlag{Name: "skip-check", Usage: "install without the check"},
			&cli.StringFlag{Name: "run-as", Usage: "the service's `USER`",
				DefaultText: "etcd's for the agent and the leader; else as before, or as --print shows"},
			&cli.DurationFlag{Name: "wait", Value: 2 * time.Minute,
				Usage: "`TIME` to wait until the service works; 0: do not wait"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object {unit, changed, state, next}"}),
		// The files of --config-dir stay files, and do not become settings.
		Before: func(*cli.Context) error { return nil },
		Action: interruptible(k.install),
	}
}

func (k serviceKind) removeCommand() *cli.Command {
	return &cli.Command{
		Name: k.name, Usage: "stop " + k.unitName() + " and remove it",
		Description: fmt.Sprintf(`   twok service remove %s

It can be repeated. No data are deleted. The settings and secrets in %s stay
unless --purge is given, so "twok service install %[1]s" needs no flags the next time.

Exit codes:
0   the service is not installed any more
1   refused, or any other error
2   wrong usage`, k.name, path.Dir(k.settings)),
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "print", Usage: "show what would be run, and change nothing"},
			&cli.BoolFlag{Name: "purge", Usage: "also delete the settings, and the secrets that twok wrote"},
			&cli.BoolFlag{Name: "yes", Usage: "remove it even if etcd needs it now"},
		},
		Action: interruptible(k.remove),
	}
}

// mayManage refuses unless this is root on a machine that systemd runs.
func mayManage(c *cli.Context) error {
	switch {
	case c.Bool("print"):
		return nil
	case os.Geteuid() != 0:
		return ui.Hint(fmt.Errorf("%s needs root", c.Command.HelpName),
			"run it with sudo; --print shows what it would do")
	case !systemd.Booted():
		return ui.Hint(errors.New("systemd does not run this machine"),
			"--print shows the settings for another service manager; for pods see docs/kubernetes.md")
	}
	return nil
}

func (k serviceKind) remove(c *cli.Context) error {
	if err := mayManage(c); err != nil {
		return err
	}
	settings, err := systemd.ReadSettings(k.settings)
	if err != nil {
		return settingsError(err)
	}
	r := systemd.Removal{Units: []string{k.unitName()}}
	if k.removal != nil {
		if err := k.removal(c, settings, &r); err != nil {
			return err
		}
	}
	if c.Bool("purge") {
		r.Files = append(r.Files, k.copies(settings)...)
		r.Files = append(r.Files, k.settings)
	}
	if c.Bool("print") {
		return r.Print(c.App.Writer)
	}
	if err := r.Apply(c.Context, c.App.ErrWriter); err != nil {
		return err
	}
	if r.Restore != "" {
		ctx, cancel := context.WithTimeout(c.Context, 2*time.Minute)
		defer cancel()
		_, err := systemd.Wait(ctx, r.Restore, c.App.ErrWriter,
			func(context.Context) (string, bool) { return "", true })
		if err != nil {
			return ui.Hint(err, "see `journalctl -u "+r.Restore+"`; if the other member has taken over "+
				"meanwhile, this one rejoins only with an agent: `twok service install agent`")
		}
	}
	_, err = fmt.Fprintf(c.App.Writer, "The %s's service is removed. No data were deleted.\n", k.name)
	return err
}

func settingsError(err error) error {
	if errors.Is(err, os.ErrPermission) {
		return ui.Hint(err, "only root can read the settings: run it with sudo")
	}
	return ui.Hint(err, "correct that file, or remove it")
}

// getLocal asks a service of this machine at the address where it listens.
func getLocal(ctx context.Context, listen, route string) (status int, body []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	url := "http://" + dialable(listen) + route
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, nil, err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req) // through no proxy
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	return resp.StatusCode, body, err
}

// dialable replaces "every address" by loopback.
func dialable(listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return "127.0.0.1:" + port
	}
	return listen
}

// readyz is the state of a service that has the routes of package daemon.
func readyz(in *installation, ctx context.Context) (string, bool) {
	listen := in.get("health-listen")
	status, body, err := getLocal(ctx, listen, "/readyz")
	switch {
	case err != nil:
		return "an answer at " + listen, false
	case status != http.StatusOK:
		return "/readyz, which says: " + ui.Printable(strings.TrimSpace(string(body))), false
	}
	return "ready", true
}

// planLeader runs the service as etcd's user, who can read etcd's process and certificates.
func planLeader(in *installation) error {
	etcd, err := etcdprocess.FindLocal(in.Context.Context, in.get("data-dir"))
	if err != nil {
		return nil // the check says so if the given settings are not enough
	}
	in.byDefault("data-dir", etcd.DataDir) // another etcd may come to this machine
	in.fitTo(etcd)
	in.Unit.Reveal(etcd.DataDir)
	if installed, err := installedUnit(in.Name); installed != nil || err != nil {
		return err // it keeps its user
	}
	if in.User, err = systemd.AccountOf(etcd.PID); err != nil {
		return fmt.Errorf("etcd's user: %w", err)
	}
	return nil
}
