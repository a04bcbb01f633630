package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"

	"twok/internal/daemon/setting"
	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/agent"
	"twok/internal/pair/clientport"
	"twok/internal/pair/member"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

// Target is what the user has said of the pair that it operates. It decides how much the command
// gets of the settings of the agent that is installed on this machine. A command that is aimed at
// another pair gets nothing of this one.
type Target struct {
	SettingsFile        string // empty: DefaultSettingsFile, which may be missing
	Arbiter, OldArbiter string
	Agents              string // the agents' health endpoints, with commas
	// Members is bound to the command's settings, and so changes with them. It is nil for a command
	// that asks no member.
	Members *clientport.Config

	// ArbiterOptional: the command works without an arbiter, so it also works without the settings.
	ArbiterOptional bool
	// AnyMembers: the record is only read, and belongs to the data on this machine.
	AnyMembers bool
	// Binds: the command binds the etcd that answers to the record. Rebind: it moves a pair.
	Binds, Rebind bool
	// WantsDataDir: the command's --data-dir is that of the installed member, if that has data.
	WantsDataDir bool
	// WantsKeys: it is that also without data, because the key of the backups may still be there.
	WantsKeys bool
}

// ErrEtcdDown marks the error of Target.Binds while the installed member's etcd is not found.
var ErrEtcdDown = errors.New("the installed agent's etcd")

// namedMembers are the members and the agents that the user has named.
func (t Target) namedMembers() (named []string) {
	if t.Members != nil {
		named = slices.Clone(t.Members.URLs)
	}
	if t.Agents != "" {
		named = append(named, t.Agents)
	}
	return named
}

// namesNoOther says whether the user has named no member but the installed one.
func (t Target) namesNoOther(clientURL string) bool {
	members := t.namedMembers()
	return len(members) == 0 || slices.Equal(members, []string{clientURL})
}

// share is how much of the installed settings a command gets.
type share struct {
	pair        bool // the arbiter's URL, and how this member and its agent are reached
	credentials bool // for the arbiter
	// client: only how this member is reached. The command names another record, and no member.
	client bool
}

// shareOf decides by the installed arbiter and client URL.
func shareOf(t Target, arbiter, clientURL string) share {
	members := t.namedMembers()
	own := t.namesNoOther(clientURL)
	// Other members may be another pair's. If they are down nothing shows that, and a command would
	// take their silence for the end of this pair.
	if arbiter == "" || t.Arbiter == "" && !own && !t.AnyMembers {
		return share{}
	}
	used := cmp.Or(t.Arbiter, arbiter)
	return share{
		pair:        used == arbiter,
		credentials: sameStore(used, arbiter) && sameStore(cmp.Or(t.OldArbiter, used), arbiter),
		client:      used != arbiter && len(members) == 0,
	}
}

// lendable leaves out the installed credentials of each store that the command does not use.
func (t Target) lendable(s share, installed map[string]string, typedBackup string,
) map[string]string {
	backup := installed[setting.Variable("backup")]
	forBackup := backup != "" &&
		(typedBackup == "" && s.pair || stores.SameService(typedBackup, backup))
	awsIsForBackup := schemeOf(backup) == "s3" &&
		schemeOf(installed[setting.Variable("arbiter")]) != "s3"
	lent := maps.Clone(installed)
	maps.DeleteFunc(lent, func(name, _ string) bool {
		switch {
		case slices.Contains(stores.BackupVariables(), name):
			return !forBackup
		case isStoreVariable("s3", name) && awsIsForBackup:
			return !forBackup || schemeOf(t.Arbiter) == "s3" || schemeOf(t.OldArbiter) == "s3"
		case credentialGroup(name) == "proxy":
			return !forBackup && !s.credentials
		}
		return !s.credentials
	})
	return lent
}

// Complete offers a command's settings their share of the installed agent's, and puts the
// credentials for the stores into the environment. Settings that were given stay as they are.
// A warning goes to stderr.
func (t Target) Complete(ctx context.Context, settings setting.Set, stderr io.Writer) error {
	installed, err := readInstalled(t.SettingsFile)
	if err != nil {
		return t.unreadableSettings(err, stderr)
	}
	clientURL := setting.EtcdURLs(installed[setting.Variable("client-url")])
	s := shareOf(t, stores.Normalize(installed[setting.Variable("arbiter")]), clientURL)
	typedBackup := ""
	if b := settings.Named("backup"); b != nil {
		typedBackup = b.Text()
	}
	// The stores, and the libraries below them, read their credentials from the environment.
	for name, value := range credentialsFrom(t.lendable(s, installed, typedBackup), os.Environ()) {
		if err := os.Setenv(name, value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	asksLocal := t.Members != nil && t.Members.AsksLocal()
	dataDirVariable := setting.Variable("data-dir")
	dataDir := cmp.Or(os.Getenv(dataDirVariable), installed[dataDirVariable])
	if !s.pair && !(s.client && asksLocal) {
		return nil
	}
	// Only a move is known to be about this member. With another record any other command may be
	// meant for a second etcd, and keeps the default port.
	if !s.pair && !t.Rebind && !t.atDefaultPort(ctx, clientURL, dataDir) {
		return nil
	}
	if t.Binds && asksLocal && clientURL == "" && dataDir != "" {
		// Whatever answers at the default port instead would be bound to the record.
		if _, err := etcdprocess.FindLocal(ctx, dataDir); err != nil {
			return fmt.Errorf("%w at %s: %w", ErrEtcdDown, dataDir, err)
		}
	}
	names := t.sharedNames(s, asksLocal, dataDir)
	// Unlike a certificate, a password could be used again by whoever answers at a mistyped address.
	onlyEtcd := Target{Members: t.Members} // no password goes to an agent
	noAccount := t.Members != nil && t.Members.Account == (etcdsettings.Account{})
	if noAccount && onlyEtcd.namesNoOther(clientURL) {
		names = append(names, "user", "password-file")
	}
	for _, name := range names {
		if err := offer(settings, name, installed[setting.Variable(name)]); err != nil {
			return err
		}
	}
	return t.completeFromEtcd(ctx, settings, dataDir, asksLocal)
}

// sharedNames names the installed settings that the command is offered.
func (t Target) sharedNames(s share, asksLocal bool, dataDir string) []string {
	names := []string{"client-ca"}
	if asksLocal || t.Arbiter == "" {
		names = append(names, "client-url")
	}
	// Certificates are taken as a set, so that a given key does not meet an installed certificate.
	if t.Members != nil && t.Members.Cert+t.Members.Key == "" {
		names = append(names, "client-cert", "client-key")
	}
	if s.pair {
		names = append(names, "health-listen", "agents", "claim-after", "backup")
	}
	if s.pair && t.WantsKeys {
		names = append(names, "data-dir")
	}
	if t.Arbiter == "" {
		names = append(names, "arbiter")
		// A claim for the other member works without data here.
		if t.WantsDataDir && !member.Empty(dataDir) {
			names = append(names, "data-dir")
		}
	}
	return names
}

// atDefaultPort says whether the installed member is the one that a command asks by default.
func (t Target) atDefaultPort(ctx context.Context, clientURL, dataDir string) bool {
	if clientURL == "" && dataDir != "" {
		local, err := etcdprocess.FindLocal(ctx, dataDir)
		if err != nil {
			return false
		}
		clientURL = etcdsettings.Take(etcdsettings.Of(local), t.Members.Access()).Values.Client.URL
	}
	return clientport.HasDefaultPort(clientURL)
}

// offer sets the named setting, if the command has it and it was not given.
func offer(settings setting.Set, name, value string) error {
	s := settings.Named(name)
	if s == nil || value == "" {
		return nil
	}
	return ui.WithCode(s.Offer("the installed agent's "+setting.Variable(name), value), ui.ExitUsage)
}

// completeFromEtcd completes the settings for etcd's client port as the agent does. While etcd is
// down they come from the agent's state file, so that the other member can still be asked.
func (t Target) completeFromEtcd(ctx context.Context, settings setting.Set,
	dataDir string, withURL bool) error {
	if dataDir == "" || t.Members == nil {
		return nil
	}
	etcd := etcdsettings.Follower{LoadSaved: agent.SavedEtcdSettings,
		Config: etcdprocess.Config{DataDir: dataDir}}
	found, err := etcd.Resolve(ctx, t.Members.Access())
	if err != nil {
		return fmt.Errorf("the installed agent's etcd at %s: %w", dataDir, err)
	}
	client := found.Values.Client
	url := ""
	if withURL {
		url = cmp.Or(client.URL, etcdsettings.DefaultClientURL)
	}
	return errors.Join(
		offer(settings, "client-cert", client.Cert),
		offer(settings, "client-key", client.Key),
		offer(settings, "client-ca", client.CA),
		offer(settings, "client-url", url))
}

// unreadableSettings stops only a command that cannot work without the installed settings.
func (t Target) unreadableSettings(err error, stderr io.Writer) error {
	err = fmt.Errorf("the installed agent's settings: %w", err)
	remedy := "correct that file, or set --arbiter"
	if errors.Is(err, fs.ErrPermission) {
		remedy = "run it with sudo, or set --arbiter"
	}
	switch {
	case t.SettingsFile != "" && errors.Is(err, fs.ErrNotExist):
		return ui.Hint(ui.WithCode(err, ui.ExitUsage), "check --settings-file")
	case t.Arbiter != "" || len(t.namedMembers()) > 0 && !t.AnyMembers:
		return nil // the user has named a pair, which may be another one
	case !t.ArbiterOptional:
		return ui.Hint(ui.WithCode(err, ui.ExitUsage), remedy)
	}
	_, err = fmt.Fprintf(stderr, "twok: warning: %s; %s\n", ui.OneLine(err.Error()), remedy)
	return err
}
