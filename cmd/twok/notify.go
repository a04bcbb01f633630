package main

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/notify"
	"twok/internal/ui"
)

func notifyCommand() *cli.Command {
	return &cli.Command{
		Name: "notify", Usage: "test the notifications of the agent and the watcher",
		Subcommands: []*cli.Command{notifyTestCommand()},
	}
}

func notifyTestCommand() *cli.Command {
	return newCommand(&notifyTestOptions{}, &cli.Command{
		Name: "test", Usage: "send a test message to the notification URL, and call the heartbeat URL",
		Description: `   twok notify test
   twok notify test --notify-url-file webhook.txt

Sends a message, without retries. By default, it tries the URL and the proxy of the installed
agent and those of the installed watcher, once if they are equal. It also calls the heartbeat URL
once, even if the pair is not protected. Read the beginning of each response, which the command
shows: some services refuse a message with the status 200.

Exit codes:
0   each server responded with a status of success
1   one did not, or any other error
2   usage error`,
	})
}

func notifyURLSetting(p *string) *setting.Setting {
	return notify.FileSetting(p, notify.URLFlag, "`FILE` with the URL of a webhook for notifications")
}

type notifyTestOptions struct {
	pairOptions
	file, heartbeatFile string
}

func (o *notifyTestOptions) settings() setting.Set {
	return setting.Set{
		notifyURLSetting(&o.file).Default("the installed one"),
		notify.FileSetting(&o.heartbeatFile, notify.HeartbeatFlag, "`FILE` with a heartbeat URL").
			Default("the installed one"),
		configDirSetting(&o.configDir),
		o.settingsFileSetting(),
		setting.Bool(&o.json, "json", "print one JSON object {text, event, severity, time, host, "+
			"responses}, plus error if one failed"),
	}
}

func (o *notifyTestOptions) complete(c *cli.Context, settings setting.Set) error {
	if c.Args().Present() { // the usual error would repeat a URL
		return ui.UsageError("%s takes no arguments: put the URL in a file, and pass --%s",
			c.Command.HelpName, notify.URLFlag)
	}
	return offerConfigDir(settings, o.configDir)
}

func (o *notifyTestOptions) run(c *cli.Context) (err error) {
	hooks := slices.DeleteFunc([]install.NamedHook{
		{Hook: notify.NewHook(o.file, os.Getenv), Owner: o.file},
		{Hook: notify.NewHook(o.heartbeatFile, os.Getenv), Owner: o.heartbeatFile, IsHeartbeat: true},
	}, func(h install.NamedHook) bool { return h.File == "" })
	if len(hooks) == 0 {
		hooks, err = install.NotifyHooks(o.settingsFile)
	}
	switch {
	case err != nil:
		return ui.WithCode(err, ui.ExitUsage)
	case !slices.ContainsFunc(hooks, func(h install.NamedHook) bool { return h.File != "" }):
		return ui.Hint(ui.UsageError("no notification URL is installed"),
			"pass --"+notify.URLFlag+" to this command, or to the installer")
	}
	m := notify.Message{Event: notify.Test, Severity: notify.Test.Severity(),
		Text: "This is a test message."}.Stamped()
	responses := []string{}
	for _, hook := range hooks {
		if hook.File == "" {
			fmt.Fprintf(c.App.ErrWriter, "No URL is installed for %s, so it sends no message.\n", hook.Owner)
			continue
		}
		response, tryErr := o.try(c, hook, m)
		responses, err = append(responses, response), errors.Join(err, tryErr)
	}
	if o.json {
		result := struct {
			notify.Message
			Responses []string `json:"responses"`
			Error     string   `json:"error,omitempty"`
		}{Message: m, Responses: responses}
		if err != nil {
			result.Error = err.Error()
		}
		err = errors.Join(err, ui.PrintJSON(c.App.Writer, result))
	}
	return ui.Hint(err, "see "+notify.Page+"#what-can-go-wrong")
}

func (o *notifyTestOptions) try(c *cli.Context, hook install.NamedHook, m notify.Message,
) (response string, err error) {
	what, sent := "webhook of "+hook.Owner, fmt.Sprintf("message %q", m.Text)
	if hook.IsHeartbeat {
		what, sent = "heartbeat URL of "+hook.Owner, "call"
		response, err = hook.Get(c.Context)
	} else {
		response, err = hook.Post(c.Context, m)
	}
	said := ""
	if response != "" {
		said = "; it responded: " + response
	}
	if err != nil {
		return response, fmt.Errorf("the %s: %w%s", what, err, said)
	}
	if !o.json {
		_, err = fmt.Fprintf(c.App.Writer, "The %s accepted the %s%s\n", what, sent, said)
	}
	return response, err
}
