package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
	"twok/internal/install/grow"
	"twok/internal/ui"
)

const growExitCodes = `

The command is safe to interrupt and to run again.

Exit codes:
0   done
1   refused, not finished yet, or any other error
2   usage error`

func pairCommand() *cli.Command {
	return &cli.Command{
		Name: "pair", Usage: "grow one etcd member to a protected pair, and back",
		Description: `Run these commands as root. The first one prompts for the arbiter's join token.

   twok pair init       # on the machine that has etcd; prints the next command
   twok pair join URL   # on the new machine

   twok pair leave      # on the machine that leaves
   twok pair remove     # on the machine that stays

For two members that already run, use "twok service install agent" instead.`,
		Subcommands: []*cli.Command{
			pairInitCommand(), pairJoinCommand(), pairLeaveCommand(), pairRemoveCommand(),
			pairCertificateCommand(),
		},
	}
}

func pairInitCommand() *cli.Command {
	o := newGrowOptions(grow.Init)
	o.own = o.installSettings()
	return newCommand(o, &cli.Command{
		Name: "init", Usage: "prepare a single etcd for a second member",
		Description: `   twok pair init
   twok pair init --address 192.0.2.1 --arbiter s3://my-bucket/my-pair

Checks that another machine can reach this etcd, and that its certificates have that address. If
etcd listens only on loopback, the command shows the new settings, asks, and restarts etcd once.
A port that it opens gets certificates from twok, unless it has some already, or you pass
--insecure or --peer-cert. Applications on this machine keep their URL. The command then installs
the agent, and prints what to run on the second machine. With twok's certificates it also prints
an invitation, a secret that lets that machine fetch its own within an hour.

Without --arbiter, it prompts for the join token of "twok service install arbiter", and the pair
saves encrypted backups on that server unless you pass --backup '' or another URL. For the
credentials of other stores, see "twok service install agent --help".` + growExitCodes,
	})
}

func pairJoinCommand() *cli.Command {
	o := newGrowOptions(grow.Join)
	o.own = slices.Concat(o.invitation.flags("invitation", `the invitation of "twok pair init"`),
		o.installSettings(), setting.Set{o.unitSetting()})
	return newCommand(o, &cli.Command{
		Name: "join", Usage: "add this machine as the second member", ArgsUsage: "URL",
		Description: `   twok pair join https://192.0.2.1:2379 --invitation

URL is the first member's client URL. "twok pair init" prints the whole command.

This machine needs the same minor version of etcd, and a systemd unit for it. An invitation brings
it certificates, the arbiter's token, the notification URLs and the files that open the backups'
store. Without one, it needs its own certificates, and the command prompts for the arbiter's join
token. It makes backups as the first member does.

Settings that this etcd lacks are taken from the first member. An empty etcd is set aside, and one
with data is refused. The member joins as a learner, and is promoted only when its copy is equal
and both agents can take over. No write fails.` + growExitCodes,
	})
}

func pairLeaveCommand() *cli.Command {
	o := newGrowOptions(grow.Leave)
	o.own = setting.Set{o.unitSetting()}
	return newCommand(o, &cli.Command{
		Name: "leave", Usage: "take this machine's member out of the pair for good",
		Description: `   twok pair leave

Drains this member, disables its etcd, removes its agent, and sets its data aside. It deletes
the certificates that twok has issued here. Move the clients to the other member first.` +
			growExitCodes,
	})
}

func pairRemoveCommand() *cli.Command {
	return newCommand(newGrowOptions(grow.Remove), &cli.Command{
		Name: "remove", Usage: "go back to a single etcd without twok",
		Description: `   twok pair remove

Run this command on the only voter: after "twok pair leave" on the other machine, or if that one
never joined. It removes the agent, the pair token, the record and an unfinished learner. etcd keeps
running, with its present addresses. If it has certificates from twok, the command instead asks,
removes them, closes the ports that they protect, and restarts etcd once.` + growExitCodes,
	})
}

func pairCertificateCommand() *cli.Command {
	return newCommand(&certificateOptions{}, &cli.Command{
		Name: "certificate", Usage: "issue a client's certificate, or renew this member's",
		Description: `   twok pair certificate --client my-app     # for a client on another machine
   twok pair certificate --address 192.0.2.9  # before this member moves to that address

This works on either member of a pair whose certificates "twok pair init" has issued. Without
--client, it renews this member's certificates, which the agent also does in time. Nothing is
restarted.

Exit codes:
0   done
1   twok has not issued the certificates, or any other error
2   usage error`,
	})
}

type certificateOptions struct {
	client, address string
	json            bool
}

func (o *certificateOptions) settings() setting.Set {
	return setting.Set{
		setting.Text(&o.client, "client", "new `DIRECTORY` for a client's certificate and key").Typed(),
		setting.Parsed(&o.address, "address", "`HOST` name or IP address to add to this member's "+
			"certificates", parseOwnHost, strings.Clone).Typed().Once("one address"),
		setting.Bool(&o.json, "json", "print one JSON object {state}"),
	}
}

func (o *certificateOptions) run(c *cli.Context) (err error) {
	var result grow.Result
	switch {
	case o.client != "" && o.address != "":
		return ui.UsageError("pass either --client or --address")
	case o.client != "":
		result, err = grow.IssueClient(o.client)
	default:
		result, err = grow.RenewCertificates(o.address)
	}
	switch {
	case errors.Is(err, fs.ErrPermission):
		return ui.Hint(err, "run it as root")
	case err != nil:
		return err
	case o.json:
		return ui.PrintJSON(c.App.Writer, result)
	}
	_, err = fmt.Fprintln(c.App.Writer, result.State)
	return err
}

type growOptions struct {
	grow.Options
	do          func(context.Context, grow.Options) (grow.Result, error)
	invitation  secretOptions
	own         setting.Set
	join        joinOptions
	print, json bool
}

func newGrowOptions(do func(context.Context, grow.Options) (grow.Result, error)) *growOptions {
	o := &growOptions{do: do}
	o.Wait = 5 * time.Minute
	o.Unit = "etcd.service"
	return o
}

// installSettings has those of the agent that it needs from its first start. The installer changes
// the others later.
func (o *growOptions) installSettings() setting.Set {
	o.Settings = agentService().installOptions().Settings
	needed := regexp.MustCompile(`^(arbiter|client-|peer-|user|password-file|data-dir|claim-after|` +
		`takeover|weight|health-listen|notify-|heartbeat-|backup)`)
	agent := slices.DeleteFunc(slices.Clone(o.Settings),
		func(s *setting.Setting) bool { return !needed.MatchString(s.Name) })
	return slices.Concat(setting.Set{
		setting.Parsed(&o.Address, "address",
			"`HOST` name or IP address by which the other member reaches this machine",
			parseOwnHost, strings.Clone).Default("from etcd's settings, its certificates or the routes"),
		setting.Bool(&o.Insecure, "insecure",
			"issue no certificates, and let etcd listen on the network without authentication").Typed(),
		setting.Text(&o.RunAs, "run-as", "`USER` to run the agent as").Default("etcd's user"),
	}, o.join.settings(), agent)
}

var hostName = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)

func parseOwnHost(text string) (string, error) {
	text = strings.ToLower(strings.Trim(text, "[]"))
	switch ip := net.ParseIP(text); {
	case ip.IsGlobalUnicast():
		return ip.String(), nil
	case ip != nil || text == "localhost":
		return "", errors.New("another machine cannot use that address")
	case !hostName.MatchString(text):
		return "", errors.New("expected a name or an IP address, without a scheme and a port")
	}
	return text, nil
}

func (o *growOptions) unitSetting() *setting.Setting {
	return setting.Text(&o.Unit, "unit", "`NAME` of etcd's systemd unit, if etcd is not running")
}

func (o *growOptions) settings() setting.Set {
	return append(o.own,
		setting.Bool(&o.print, "print", "show the plan without changing anything").Typed(),
		setting.Bool(&o.Yes, "yes", "answer yes to all prompts").Typed(),
		setting.Duration(&o.Wait, "wait", "maximum `TIME` to wait for a step to make progress").
			Positive(),
		setting.Bool(&o.json, "json",
			"print one JSON object {state, changes, next, command, invitation, proxy_command}"))
}

func (o *growOptions) run(c *cli.Context) error {
	if c.Command.ArgsUsage != "" && c.NArg() != 1 {
		return ui.Hint(ui.UsageError("%s needs the first member's client URL", c.Command.HelpName),
			"`twok pair init` on the first machine prints the whole command")
	}
	if err := install.MayManage(c.Command.HelpName); err != nil {
		return errors.New(err.Error()) // its hint names --print, which needs the same here
	}
	o.Unit = strings.TrimSuffix(o.Unit, ".service") + ".service"
	o.Log = c.App.ErrWriter
	o.URL = setting.EtcdURLs(c.Args().First())
	o.AskInvitation = o.invitation.source(c, "invitation", "invitation", grow.IsWholeInvitation)
	o.JoinToken = o.join.source(c)
	o.AskToken = (&joinOptions{secretOptions{ask: true}}).source(c)
	if o.print {
		o.Print = c.App.Writer
	}
	if ui.IsTerminal(c.App.Reader) && !o.json && !o.Yes {
		o.Confirm = func(ctx context.Context, action string) error {
			return ui.Confirm(ctx, c.App.Reader, c.App.ErrWriter, "yes", action)
		}
	}
	result, err := o.do(c.Context, o.Options)
	lines := append([]string{result.State}, result.Next...)
	switch {
	case wasInterrupted(c.Context, err):
		return ui.Hint(errInterrupted, "run the same command again to continue")
	case err != nil:
		return err
	case o.print:
		lines = []string{result.State, "Nothing was changed."}
	case o.json:
		return ui.PrintJSON(c.App.Writer, result)
	case result.Invitation != "":
		lines = append(lines, "", result.Command, "", "It asks for this invitation, which is valid "+
			"for an hour. It opens the database, so keep it secret:", "", result.Invitation)
	case result.Command+result.ProxyCommand != "":
		lines = append(lines, "", result.Command+result.ProxyCommand)
	}
	_, err = fmt.Fprintln(c.App.Writer, strings.Join(lines, "\n"))
	return err
}
