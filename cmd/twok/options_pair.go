package main

import (
	"context"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/pair/clientport"
)

// pairOptions are what the commands that operate a pair have in common. A flag wins over its
// variable, both over --config-dir, and all three over the installed agent's settings.
type pairOptions struct {
	arbiter      string
	configDir    string
	settingsFile string
	timeout      time.Duration
	json         bool
}

// recordSettings declares what leads to the record: --arbiter, which is required, and --config-dir.
func (o *pairOptions) recordSettings() setting.Set {
	return setting.Set{
		arbiterSetting(&o.arbiter, recordUsage).Required(),
		configDirSetting(&o.configDir),
	}
}

// readSettings is recordSettings with --json and --timeout, for a command that begins by reading
// the record.
func (o *pairOptions) readSettings(jsonUsage string) setting.Set {
	o.timeout = httpcas.DefaultTimeout
	return append(o.recordSettings(),
		setting.Bool(&o.json, "json", jsonUsage),
		timeoutSetting(&o.timeout, "give up after this `TIME`"))
}

func (o *pairOptions) settingsFileSetting() *setting.Setting {
	return setting.Text(&o.settingsFile, "settings-file",
		"`FILE` with the installed agent's settings; flags and environment variables take precedence").
		Default(install.AgentSettingsFile)
}

// complete is for a command that asks no member. The others call completeWith.
func (o *pairOptions) complete(c *cli.Context, settings setting.Set) error {
	return o.completeWith(c, settings, o.target)
}

// completeWith offers the files of --config-dir, and then the installed agent's settings. target is
// called between the two, because those files may name the pair.
func (o *pairOptions) completeWith(c *cli.Context, settings setting.Set,
	target func() install.Target) error {
	if err := offerConfigDir(settings, o.configDir); err != nil {
		return err
	}
	return target().Complete(c.Context, settings, c.App.ErrWriter)
}

func (o *pairOptions) target() install.Target {
	return install.Target{SettingsFile: o.settingsFile, Arbiter: o.arbiter}
}

// openRecord opens the register of --arbiter, and reads the record within --timeout. If only the
// read fails, the results are as those of readRecord.
func (o *pairOptions) openRecord(ctx context.Context) (arbiter.Register, storedRecord, error) {
	reg, err := arbiterRegister(o.arbiter)
	if err != nil {
		return nil, storedRecord{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	rec, err := readRecord(ctx, reg)
	return reg, rec, err
}

// memberOptions are pairOptions for a command that also asks the members.
type memberOptions struct {
	pairOptions
	members clientport.Config
}

// localMember returns the options of a command that asks this machine's etcd by default.
func localMember() memberOptions {
	return memberOptions{members: clientport.Config{DefaultToLocal: true}}
}

func (o *memberOptions) complete(c *cli.Context, settings setting.Set) error {
	return o.completeWith(c, settings, o.target)
}

func (o *memberOptions) target() install.Target {
	t := o.pairOptions.target()
	t.Members = &o.members
	return t
}
