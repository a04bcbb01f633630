package main

import (
	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/install"
)

// serviceKind is a service with the flags and the words of its installation.
type serviceKind struct {
	install.Service
	command func() *cli.Command
	example string // flags, for the help
	about   string // more help
	// defaults are, by flag, what the help shows in place of the command's own default.
	defaults map[string]string
	// declare adds what the installation takes beside the command's own settings. It may be nil.
	declare func(*installOptions)
}

// serviceKinds are the services. To add one, add it to package install and to this list.
func serviceKinds() []serviceKind {
	return []serviceKind{
		agentService(),
		{Service: install.Proxy(), command: proxyCommand, example: "--servers a:6443,b:6443,c:6443"},
		{Service: install.Endpoints(), command: endpointsCommand,
			example: "--server https://127.0.0.1:7445 --kubeconfig FILE"},
		leaderService(),
		arbiterService(),
	}
}

func serviceCommand() *cli.Command {
	installGroup := &cli.Command{Name: "install",
		Usage: "check a twok command's settings, and install it as a systemd service"}
	removeGroup := &cli.Command{Name: "remove",
		Usage: "stop a service and remove its unit; data is kept"}
	for _, k := range serviceKinds() {
		installGroup.Subcommands = append(installGroup.Subcommands, k.installCommand())
		removeGroup.Subcommands = append(removeGroup.Subcommands, k.removeCommand())
	}
	return &cli.Command{
		Name: "service", Usage: "install and remove twok's systemd services",
		Description: `Install the arbiter at the third site, then the agent on both etcd machines:

   twok service install arbiter --host arbiter.example
   twok service install agent --join     # prompts for the join token from the first command`,
		Subcommands: []*cli.Command{installGroup, removeGroup},
	}
}

// arbiterAccessHelp is part of the help of both commands that install the agent.
const arbiterAccessHelp = `The installer picks up credentials according to the scheme of --arbiter:
  https      /etc/twok/arbiter-ca.crt and, without --arbiter-user, /etc/twok/arbiter-token,
             if they exist and no other files are set; the token only in a first installation
  s3         all AWS_* variables in this command's environment
  configmap  KUBECONFIG
  azblob     the first of AZURE_STORAGE_SAS_TOKEN, AZURE_STORAGE_KEY and
             AZURE_STORAGE_CONNECTION_STRING that is set
  gs         the file that GOOGLE_APPLICATION_CREDENTIALS points to

Azure and Google credentials are copied to /etc/twok/arbiter-credentials. Their variables are
ignored if you pass --arbiter-credentials-file, or if credentials for the same store are already
installed; use that flag to replace them. HTTP_PROXY, HTTPS_PROXY and NO_PROXY (also in lowercase)
are saved for every scheme, as are NOTIFY_HTTPS_PROXY and NOTIFY_NO_PROXY, which apply only to
notifications and the heartbeat. None of these variables are passed on to etcd.

A new pair with --join saves encrypted backups on that server, and a new member does as the other
member does. --backup '' turns backups off, and --backup URL chooses another place. Backups at the
arbiter's store use its credentials. For another store, the installer picks up the same variables,
or takes the --backup-* files. It tries the store first.
`

func agentService() serviceKind {
	return serviceKind{
		Service: install.Agent(), command: agentCommand,
		example: "--arbiter https://arbiter.example:7379/my-pair",
		about: `
If the store was set up with "twok service install arbiter", pass only --join and paste the join
token. It contains the store's address, its access token and the hash of its CA. To move a pair
to a new or reinstalled arbiter, run the same command on both members; no other flag is needed.

The unit uses the user and data directory of the running etcd. A drop-in is added to etcd's unit
to restart etcd whenever it exits. The installation does not restart etcd, unless etcd 3.6 is
running with outdated voters (docs/limits.md#upgrades-to-etcd-36).

With "-- etcd FLAGS...", the unit is twok-etcd.service. It runs etcd with the environment of
etcd's original unit, which becomes a second name for it. This restarts etcd, as does every later
change.

The defaults of --takeover, --claim-after, --on-stop and --on-loss apply only to a new
installation. After "twok service remove", that is one with --join or with another --arbiter.

` + arbiterAccessHelp,
		defaults: map[string]string{"on-stop": "hand-over", "on-loss": "stop", "takeover": "live",
			"backup":      "the other member's, or the server of --join for a new pair",
			"claim-after": "3s, or the other member's; more if the measured links need it"},
		declare: func(o *installOptions) {
			o.notStored = append(o.notStored, o.join.settings()...)
			// The agent has no such flags. The installer stores their texts as the stores' variables.
			o.Settings = append(o.Settings,
				setting.Text(new(string), "arbiter-ca-file", "`FILE` with the arbiter's CA"),
				setting.Text(new(string), "arbiter-token-file", "`FILE` with the arbiter's token"),
				setting.Text(new(string), "arbiter-user", "user `NAME` for the arbiter"),
				setting.Text(new(string), "arbiter-password-file", "`FILE` with that user's password"),
				setting.Text(new(string), "arbiter-cert-file",
					"`FILE` with a client certificate for the arbiter"),
				setting.Text(new(string), "arbiter-key-file", "`FILE` with that certificate's key"),
				setting.Text(new(string), "arbiter-credentials-file",
					"`FILE` with an Azure SAS or account key, or a Google service account key"),
				setting.Bool(new(bool), "arbiter-use-proxy", "reach an https arbiter through HTTPS_PROXY"))
			o.Settings = append(o.Settings, backupAccessSettings()...)
		},
	}
}

// backupAccessSettings are stored as stores.BackupVariables.
func backupAccessSettings() setting.Set {
	return setting.Set{
		setting.Text(new(string), "backup-credentials-file", "`FILE` with the backups' AWS "+
			"credentials, Azure SAS or account key, or Google service account key"),
		setting.Text(new(string), "backup-ca-file", "`FILE` with the CA of the backups' store"),
		setting.Text(new(string), "backup-token-file", "`FILE` with the token of the backups' server"),
		setting.Text(new(string), "backup-user", "user `NAME` for the backups' server"),
		setting.Text(new(string), "backup-password-file", "`FILE` with that user's password"),
		setting.Text(new(string), "backup-client-cert-file",
			"`FILE` with a client certificate for the backups' server"),
		setting.Text(new(string), "backup-client-key-file", "`FILE` with that certificate's key"),
		setting.Bool(new(bool), "backup-use-proxy", "reach the backups' server through HTTPS_PROXY"),
	}
}

func leaderService() serviceKind {
	return serviceKind{Service: install.Leader(), command: leaderCommand, example: "--weight 10"}
}

func arbiterService() serviceKind {
	return serviceKind{
		Service: install.Arbiter(),
		command: func() *cli.Command {
			c := newServeCommand(&serveOptions{listen: install.ArbiterListen, dir: install.ArbiterDataDir})
			setting.Of(c).Named("listen").Usage = "`ADDRESS` to listen on" // a service's port is fixed
			return c
		},
		example: "--host arbiter.example",
		about: `
Unless you provide your own, the command generates a CA, a certificate and a bearer token, and
prints a join token for the two members. It opens only the record my-pair, and the names that begin
with "my-pair.". Later runs print a join token only with --join-token-for.

For a new --host, the command issues a new certificate from the same CA, so the members need no
change. Run it again to renew the certificate and the CA, within 90 days of their expiry or after.
`,
		declare: func(o *installOptions) {
			o.notStored = append(o.notStored, setting.StrictList(&o.Hosts, "host",
				"`NAME` or IP address by which the members reach this machine; may be repeated").
				Default("this machine's name"),
				setting.Text(&o.JoinTokenFor, "join-token-for",
					"print the join token of the pair whose record has this `NAME`").Typed())
		},
	}
}
