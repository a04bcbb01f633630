package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/failpoint"
	"twok/internal/install/systemd"
	"twok/internal/pair/agent"
	"twok/internal/pair/member"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

// This file lets the commands that operate a pair use the settings of the agent that is installed
// on this machine. Flags, the environment and --config-dir win, and a command that is aimed at
// another pair gets nothing of this one.

const settingsFileFlag = "settings-file"

// installedFile is the default of --settings-file. The program that tests run has none, so that no
// test can reach the real pair of its machine.
var installedFile = func() string {
	if failpoint.Enabled {
		return os.DevNull
	}
	return agentSettingsFile
}()

// operatesPair lets a command read the installed agent's settings.
func operatesPair(c *cli.Command) *cli.Command {
	c.Flags = append(c.Flags, &cli.StringFlag{Name: settingsFileFlag,
		DefaultText: agentService().settings,
		Usage:       "`FILE` with the installed agent's settings; flags and variables win"})
	c.Before = func(c *cli.Context) error {
		if err := readConfigDir(c); err != nil {
			return err
		}
		return takeInstalled(c)
	}
	return c
}

// readInstalled returns the agent's variables, with the files of its --config-dir as variables too.
// The result is empty if no agent is installed.
func readInstalled(given string) (map[string]string, error) {
	if _, err := os.Stat(given); given != "" && err != nil {
		return nil, err
	}
	settings, err := systemd.ReadSettings(cmp.Or(given, installedFile))
	if err != nil {
		return nil, err
	}
	vars := map[string]string{}
	if dir := settings.Get(envName("config-dir")); dir != "" {
		files, err := setting.ReadDir(dir)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", settings.Path, err)
		}
		for name, value := range files {
			vars[envName(name)] = setting.Unquote(value)
		}
	}
	for _, v := range settings.Environ() {
		if name, value, _ := strings.Cut(v, "="); value != "" {
			vars[name] = value
		}
	}
	// Earlier releases store no data directory in supervise mode, where etcd's command has it.
	if dataDir := envName("data-dir"); vars[dataDir] == "" && len(vars) > 0 {
		unit, err := unitOf(settings, superviseUnit)
		if err != nil {
			return nil, err
		}
		if unit != nil {
			vars[dataDir] = unit.DataDir()
		}
	}
	return vars, nil
}

// unitOf is nil if that unit is not installed, or if these are not the settings that it reads.
func unitOf(settings *systemd.Settings, name string) (*systemd.Unit, error) {
	if settings.Path != installedFile {
		return nil, nil
	}
	return installedUnit(name)
}

// aim is what the user has said of the pair that a command is for.
type aim struct {
	arbiter, oldArbiter string
	members             []string // given as --endpoints or --agents
	// needsArbiter: the command fails without one, so no script relies on having none.
	needsArbiter bool
	// anyMembers: the record is only read, and belongs to the data on this machine.
	anyMembers bool
}

func aimOf(c *cli.Context) aim {
	a := aim{arbiter: c.String("arbiter"), oldArbiter: c.String("old-arbiter"),
		needsArbiter: c.Command.Name != "status", anyMembers: c.Command.Name == "lost-writes"}
	if c.Command.Name == "probe" && c.NArg() > 0 {
		a.arbiter = stores.Tidy(c.Args().First())
	}
	if c.IsSet("endpoints") {
		a.members = c.StringSlice("endpoints")
	}
	if agents := c.String("agents"); agents != "" {
		a.members = append(slices.Clone(a.members), agents)
	}
	return a
}

// share is how much of the installed settings a command gets.
type share struct {
	pair        bool // the arbiter's URL, and how this member and its agent are reached
	credentials bool // for the arbiter
	// client: only how this member is reached. The command names another record, and no member.
	client bool
}

// shareOf decides by the installed arbiter and client URL.
func shareOf(a aim, arbiter, clientURL string) share {
	own := len(a.members) == 0 || slices.Equal(a.members, []string{clientURL})
	// Other members may be another pair's. If they are down nothing shows that, and a command would
	// take their silence for the end of this pair.
	if arbiter == "" || a.arbiter == "" && !own && !a.anyMembers {
		return share{}
	}
	used := cmp.Or(a.arbiter, arbiter)
	return share{
		pair:        used == arbiter,
		credentials: sameStore(used, arbiter) && sameStore(cmp.Or(a.oldArbiter, used), arbiter),
		client:      used != arbiter && len(a.members) == 0,
	}
}

// sameStore says whether two URLs of records lead to one server. The query counts, because it has
// the endpoint of S3. The URL of a ConfigMap names no server, so only the same URL is known to.
func sameStore(a, b string) bool {
	server := func(raw string) string {
		at, query, _ := strings.Cut(raw, "?")
		scheme, rest, _ := strings.Cut(at, "://")
		host, _, _ := strings.Cut(rest, "/")
		if values, err := url.ParseQuery(query); err == nil {
			query = values.Encode() // in one order
		}
		return scheme + "://" + strings.ToLower(host) + "?" + query
	}
	return a == b || server(a) == server(b) && !strings.HasPrefix(a, "configmap:")
}

// credentialGroup names the variables that only make sense together. It is empty for a variable
// that is not for the arbiter.
func credentialGroup(name string) string {
	switch upper := strings.ToUpper(name); {
	case name == envName("arbiter-ca-file"), name == "KUBECONFIG", name == "AWS_CA_BUNDLE":
		return name
	case name == envName("arbiter-cert-file"), name == envName("arbiter-key-file"):
		return "certificate"
	case slices.Contains(stores.Variables(), name):
		return "login"
	case name == "AWS_REGION", name == "AWS_DEFAULT_REGION":
		return "region"
	case awsIdentity.MatchString(name):
		return "aws"
	case strings.HasPrefix(name, "AWS_"):
		return name
	case slices.Contains([]string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"}, upper):
		return "proxy"
	}
	return ""
}

// awsIdentity matches the variables that say who asks S3, or where the request goes.
var awsIdentity = regexp.MustCompile(`^AWS_(ACCESS_KEY|SECRET_|SESSION_|(DEFAULT_)?PROFILE|ROLE_|` +
	`SHARED_|CONFIG_FILE|WEB_IDENTITY|CONTAINER_|ENDPOINT_URL)`)

// credentialsFrom returns the installed variables for the arbiter. The environment wins with a
// whole group, so that its user is not mixed with an installed token, nor its endpoint with
// installed keys.
func credentialsFrom(installed map[string]string, environ []string) map[string]string {
	given := map[string]bool{"": true}
	for _, v := range environ {
		if name, value, _ := strings.Cut(v, "="); value != "" {
			given[credentialGroup(name)] = true
		}
	}
	taken := maps.Clone(installed)
	maps.DeleteFunc(taken, func(name, _ string) bool { return given[credentialGroup(name)] })
	return taken
}

// takeInstalled gives a command its share of the installed agent's settings.
func takeInstalled(c *cli.Context) error {
	if c.String("fork")+c.String("against") != "" {
		return nil // lost-writes asks no arbiter then, and may be about any pair
	}
	a := aimOf(c)
	installed, err := readInstalled(c.String(settingsFileFlag))
	if err != nil {
		return unreadableSettings(c, a, err)
	}
	clientURL := setting.EtcdURLs(installed[envName("client-url")])
	s := shareOf(a, stores.Tidy(installed[envName("arbiter")]), clientURL)
	if s.credentials {
		// The stores, and the libraries below them, read their credentials from the environment.
		for name, value := range credentialsFrom(installed, os.Environ()) {
			if err := os.Setenv(name, value); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	asksOwnEtcd := slices.Equal(c.StringSlice("endpoints"), []string{ownEndpoint}) &&
		!c.IsSet("endpoints")
	dataDir := cmp.Or(os.Getenv(envName("data-dir")), installed[envName("data-dir")])
	if !s.pair && !(s.client && asksOwnEtcd) {
		return nil
	}
	// Only a move is known to be about this member. With another record any other command may be
	// meant for a second etcd, and keeps the default port.
	if !s.pair && !c.Bool("rebind") && !atDefaultPort(c, clientURL, dataDir) {
		return nil
	}
	if c.Command.Name == "init" && asksOwnEtcd && clientURL == "" && dataDir != "" {
		// Whatever answers at the default port instead would be bound to the record.
		if _, err := etcdprocess.FindLocal(c.Context, dataDir); err != nil {
			err = fmt.Errorf("the installed agent's etcd at %s: %w", dataDir, err)
			return ui.Hint(ui.WithCode(err, exitNoLeader), "start that etcd, or give --endpoints and --arbiter")
		}
	}
	names := []string{"client-ca"}
	if asksOwnEtcd || a.arbiter == "" {
		names = append(names, "client-url")
	}
	// Certificates are taken as a set, so that a given key does not meet an installed certificate.
	if c.String("client-cert")+c.String("client-key") == "" {
		names = append(names, "client-cert", "client-key")
	}
	if s.pair {
		names = append(names, "health-listen", "agents", "claim-after")
	}
	if a.arbiter == "" {
		names = append(names, "arbiter")
		// That of lost-writes is another one. A claim for the other member works without data here.
		if c.Command.Name == "claim" && !member.Empty(dataDir) {
			names = append(names, "data-dir")
		}
	}
	if err := setFlags(c, installed, names); err != nil {
		return err
	}
	return takeFromEtcd(c, dataDir, asksOwnEtcd)
}

// atDefaultPort says whether the installed member is the one that a command asks by default.
func atDefaultPort(c *cli.Context, clientURL, dataDir string) bool {
	if clientURL == "" && dataDir != "" {
		local, err := etcdprocess.FindLocal(c.Context, dataDir)
		if err != nil {
			return false
		}
		clientURL = etcdsettings.Take(etcdsettings.Of(local), givenAccess(c)).Values.Client.URL
	}
	return strings.HasSuffix(cmp.Or(clientURL, ownEndpoint), ":2379")
}

// setFlags sets those of the named flags that the command has and that were not given.
func setFlags(c *cli.Context, vars map[string]string, names []string) error {
	for _, name := range names {
		f, value := flagNamed(c.Command, name), vars[envName(name)]
		if f == nil || value == "" || c.IsSet(f.Names()[0]) {
			continue
		}
		tidied, err := tidy(f, value)
		if err == nil {
			err = c.Set(f.Names()[0], tidied)
		}
		if err != nil { // the value is not shown, because a URL may hold a password
			return ui.UsageError("the installed agent's %s: %v", envName(name), err)
		}
	}
	return nil
}

// takeFromEtcd completes the settings for etcd's client port as the agent does. While etcd is down
// they come from the agent's state file, so that the other member can still be asked.
func takeFromEtcd(c *cli.Context, dataDir string, withURL bool) error {
	if dataDir == "" || flagNamed(c.Command, "endpoints") == nil {
		return nil
	}
	etcd := etcdsettings.Follower{Remembered: agent.Remembered, Config: etcdprocess.Config{DataDir: dataDir}}
	found, err := etcd.Resolve(c.Context, givenAccess(c))
	if err != nil {
		return fmt.Errorf("the installed agent's etcd at %s: %w", dataDir, err)
	}
	vars := map[string]string{}
	if withURL {
		vars[envName("client-url")] = cmp.Or(found.Values.Client.URL, ownEndpoint)
	}
	names := []string{"client-cert", "client-key", "client-ca"}
	vars[envName("client-cert")] = found.Values.Client.Cert
	vars[envName("client-key")] = found.Values.Client.Key
	vars[envName("client-ca")] = found.Values.Client.CA
	return setFlags(c, vars, append(names, "client-url"))
}

// unreadableSettings stops only a command that cannot work without the installed settings.
func unreadableSettings(c *cli.Context, a aim, err error) error {
	err = fmt.Errorf("the installed agent's settings: %w", err)
	remedy := "correct that file, or give --arbiter"
	if errors.Is(err, fs.ErrPermission) {
		remedy = "run it with sudo, or give --arbiter"
	}
	switch {
	case c.String(settingsFileFlag) != "" && errors.Is(err, fs.ErrNotExist):
		return ui.Hint(ui.WithCode(err, ui.ExitUsage), "check --"+settingsFileFlag)
	case a.arbiter != "" || len(a.members) > 0 && !a.anyMembers:
		return nil // the user has named a pair, which may be another one
	case a.needsArbiter:
		return ui.Hint(ui.WithCode(err, ui.ExitUsage), remedy)
	}
	_, err = fmt.Fprintf(c.App.ErrWriter, "twok: warning: %s; %s\n", ui.OneLine(err.Error()), remedy)
	return err
}
