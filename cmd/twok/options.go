package main

import (
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon"
	"twok/internal/daemon/setting"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/pair/clientport"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

// options hold the settings of a command that runs once. The long-running commands have a
// daemon.Command instead.
type options interface {
	// settings declares each setting, bound to a field. The field's value is its default.
	settings() setting.Set
	// run is called when the fields are set.
	run(*cli.Context) error
}

// completer is options with a source beside flags and variables, such as --config-dir.
type completer interface {
	// complete is called after flags and variables, and before required settings are checked.
	complete(*cli.Context, setting.Set) error
}

// newCommand gives a command its flags and its action.
func newCommand(o options, cmd *cli.Command) *cli.Command {
	settings := o.settings()
	cmd.Flags = settings.Flags()
	if o, ok := o.(completer); ok {
		cmd.Before = func(c *cli.Context) error { return o.complete(c, settings) }
	}
	cmd.Action = func(c *cli.Context) error {
		if err := daemon.CheckUsage(c, settings); err != nil {
			return err
		}
		return o.run(c)
	}
	return cmd
}

// noOptions is the action of a command without settings.
type noOptions func(*cli.Context) error

func (noOptions) settings() setting.Set      { return nil }
func (f noOptions) run(c *cli.Context) error { return f(c) }

// timeoutSetting declares --timeout. One that is not positive would look like a silent store.
func timeoutSetting(p *time.Duration, usage string) *setting.Setting {
	return setting.Duration(p, "timeout", usage).Positive()
}

// arbiterSetting declares --arbiter.
func arbiterSetting(p *string, usage string) *setting.Setting {
	return setting.Text(p, "arbiter", usage).Normalize(stores.Normalize)
}

// recordUsage is the usual help of --arbiter.
const recordUsage = "`URL` of the pair's record: " + stores.URLs

// memberSettings declares how the members' client ports are reached.
func memberSettings(p *clientport.Config) setting.Set {
	urls := endpointsSetting(p, "comma-separated client `URL`s of one or both members").
		Alias("client-url")
	if p.DefaultToLocal {
		urls.Default(strconv.Quote(etcdsettings.DefaultClientURL))
	}
	return append(setting.Set{urls}, credentialSettings(p)...)
}

func endpointsSetting(p *clientport.Config, usage string) *setting.Setting {
	return setting.StrictList(&p.URLs, "endpoints", usage).Normalize(setting.EtcdURLs)
}

func credentialSettings(p *clientport.Config) setting.Set {
	return append(setting.Set{
		setting.Text(&p.Cert, "client-cert", "client certificate for etcd's client ports"),
		setting.Text(&p.Key, "client-key", "private key for --client-cert"),
		setting.Text(&p.CA, "client-ca", "CA certificate for etcd's client ports"),
	}, p.Account.Settings()...)
}

// configDirSetting declares the agent's --config-dir for another command; see offerConfigDir.
func configDirSetting(p *string) *setting.Setting {
	return setting.Text(p, "config-dir",
		"`DIR` of the agent's settings; flags take precedence").Default("none")
}

// offerConfigDir sets those settings that were not given and have a file in the agent's
// --config-dir, if there is one.
func offerConfigDir(settings setting.Set, dir string) error {
	if dir == "" {
		return nil
	}
	files, err := setting.ReadDir(dir)
	if err == nil {
		err = settings.OfferFiles(files)
	}
	return ui.WithCode(err, ui.ExitUsage)
}
