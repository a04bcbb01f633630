package grow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"twok/internal/clock"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install"
	"twok/internal/install/etcdunit"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

const page = "docs/tasks/grow.md"

// Options are those of the agent's installation, and more.
type Options struct {
	install.Options
	URL      string // the first member's, for Join
	Address  string // by which the other member reaches this machine; empty: it is worked out
	Unit     string // etcd's, if that does not run
	Insecure bool   // a port may be opened that does not authenticate its clients
	// AskToken is used if there is no JoinToken, and nothing else leads to the arbiter.
	AskToken func(context.Context) (string, error)
	// AskInvitation is nil if Join has none.
	AskInvitation func(context.Context) (string, error)
	Print         io.Writer // not nil: the plan goes there, and nothing is changed
}

// Result is what a command did, and what --json prints.
type Result struct {
	State   string            `json:"state"` // for people
	Changes []etcdunit.Change `json:"changes,omitempty"`
	Next    []string          `json:"next,omitempty"`
	// Command is what to run on the second machine.
	Command string `json:"command,omitempty"`
	// Invitation is the secret that Command asks for, if twok issues the certificates.
	Invitation string `json:"invitation,omitempty"`
	// ProxyCommand gives the clients of a machine both members.
	ProxyCommand string `json:"proxy_command,omitempty"`
}

// run is what all commands have.
type run struct {
	Options                   // as given; what a command works out goes into agentOptions
	stored  *systemd.Settings // of the agent
}

func newRun(o Options) (*run, error) {
	if install.IsSupervising() {
		return nil, ui.Hint(errors.New("twok pair does not work with an agent that supervises etcd"),
			"switch to signal mode first: docs/install.md#supervise-mode")
	}
	stored, err := systemd.ReadSettings(install.AgentSettingsFile)
	return &run{Options: o, stored: stored}, err
}

// setting is one of the agent's, as given or else as installed.
func (r *run) setting(name string) string {
	if r.isGiven(name) {
		return r.Settings.Named(name).Text()
	}
	return r.stored.Get(install.Agent().Variable(name))
}

func (r *run) isGiven(name string) bool {
	s := r.Settings.Named(name)
	return s != nil && s.IsSet()
}

func (r *run) access() etcdsettings.Access {
	port := func(kind string) etcdsettings.Endpoint {
		return etcdsettings.Endpoint{URL: r.setting(kind + "-url"), Cert: r.setting(kind + "-cert"),
			Key: r.setting(kind + "-key"), CA: r.setting(kind + "-ca")}
	}
	return etcdsettings.Access{Client: port("client"), Peer: port("peer"),
		Account: etcdsettings.Account{User: r.setting("user"), PasswordFile: r.setting("password-file")}}
}

// agentOptions adds what a command has worked out. Their join token is asked for once at most.
// offered is the first member's arbiter.
func (r *run) agentOptions(ctx context.Context, stage install.Stage, values map[string]string,
	offered string) install.Options {
	o := r.Options.Options
	o.Stage = stage
	o.Values = values
	hasOwn := cmp.Or(r.setting("arbiter"), r.setting("arbiter-token-file"), r.setting("arbiter-user"),
		r.setting("arbiter-cert-file"), values["arbiter-token-file"]) != ""
	ask := r.JoinToken
	if ask == nil && !hasOwn && (offered == "" || strings.HasPrefix(offered, "https://")) {
		ask = r.AskToken
	}
	if ask != nil {
		once := sync.OnceValues(func() (string, error) { return ask(ctx) })
		o.JoinToken = func(context.Context) (string, error) { return once() }
	}
	return o
}

// confirm does not take a script's silence for a yes.
func (r *run) confirm(ctx context.Context, action string) error {
	switch {
	case r.Yes || r.Print != nil:
		return nil
	case r.Confirm == nil:
		return ui.Hint(errors.New("nothing was changed: this would "+action), "pass --yes to do that")
	}
	return r.Confirm(ctx, action)
}

// show prints a line of the plan.
func (r *run) show(line string) { fmt.Fprintln(cmp.Or(r.Print, r.Log), ui.Printable(line)) }

func (r *run) showChanges(changes []etcdunit.Change) {
	file := ""
	for _, c := range changes {
		if c.File != file {
			r.show("Set in " + c.File + ":")
		}
		file = c.File
		r.show("  " + c.Name + ": " + cmp.Or(c.Value, "(removed)"))
	}
}

// byHand names the changes that twok could not make.
func byHand(err error, changes []etcdunit.Change) error {
	var flags []string
	for _, c := range changes {
		flags = append(flags, ui.ShellWord("--"+c.Flag+"="+c.Value))
	}
	return ui.Hint(err, "give etcd these settings, restart it if it is the first member, "+
		"and run the same command again: "+strings.Join(flags, " "))
}

// callTimeout is for one request to a member or to the arbiter.
const callTimeout = 15 * time.Second

// await repeats try until it returns nil. After the timeout it returns try's last error.
func (r *run) await(ctx context.Context, timeout time.Duration, what string,
	try func(context.Context) error) error {
	end := time.Now().Add(min(timeout, r.Wait))
	for first := true; ; first = false {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		err := try(call)
		cancel()
		if err == nil || time.Now().After(end) {
			return err
		}
		if first {
			fmt.Fprintln(r.Log, "waiting for", what)
		}
		if !clock.Sleep(ctx, 500*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// readUnit has systemd load the unit's files first, because an interrupted command may not have.
func (r *run) readUnit(ctx context.Context, name string) (*etcdunit.Unit, error) {
	if r.Print == nil {
		if err := systemd.Reload(ctx); err != nil {
			return nil, err
		}
	}
	return etcdunit.Read(ctx, name)
}
