package main

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"time"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	"twok/internal/pair/force"
	"twok/internal/pair/readback"
	"twok/internal/ui"
)

// forceOptions are what twok arbiter claim and twok arbiter forget have in common: both give data
// up, and are refused while a member may be alive.
type forceOptions struct {
	memberOptions
	acceptDataLoss       bool
	yes                  bool
	overrideLiveSurvivor bool
}

// forceTimeout is the default of --timeout.
const forceTimeout = 10 * time.Second

// livenessSettings declares how a live member is found, and the settings file.
func (o *forceOptions) livenessSettings() setting.Set {
	return append(memberSettings(&o.members),
		setting.Bool(&o.overrideLiveSurvivor, "override-live-survivor",
			"proceed even if a member responds, and do not watch the record for three minutes").Typed(),
		o.settingsFileSetting())
}

// permit fails if there is a sign that the other side is alive, or if the user does not type the
// name. With --override-live-survivor it returns that sign as text instead. It asks before it
// watches the record, so that nobody has to wait at the terminal.
func (o *forceOptions) permit(c *cli.Context, reg arbiter.Register, cs force.Case,
	name, action string) (ignored string, err error) {
	progress := c.App.ErrWriter
	if o.overrideLiveSurvivor {
		if err := cs.Alive(time.Now()); err != nil {
			ignored = err.Error()
			fmt.Fprintf(progress, "ignored because of --override-live-survivor: %s\n", ui.OneLine(ignored))
		}
		return ignored, o.confirm(c, name, action)
	}
	if err := cs.Answering(); err != nil {
		return "", claimError(err)
	}
	if cs.Remade && cs.Record.WrittenAt == 0 { // no survivor writes a record that it cannot read
		return "", o.confirm(c, name, action)
	}
	if err := o.confirm(c, name, action+" after three minutes"); err != nil {
		return "", err
	}
	fmt.Fprintf(progress, "watching the record for %v: "+
		"a running survivor updates it about once a minute\n", force.WatchWindow)
	lastShown := force.WatchWindow
	err = cs.Watch(c.Context, reg, force.WatchWindow, func(left time.Duration) {
		if left <= lastShown-30*time.Second || left == 0 {
			lastShown = left
			fmt.Fprintf(progress, "no update so far; %v left\n", left.Round(time.Second))
		}
	})
	if err != nil {
		return "", claimError(err)
	}
	return "", nil
}

// confirm has the user type a name, unless --yes is given.
func (o *forceOptions) confirm(c *cli.Context, name, action string) error {
	if o.yes {
		return nil
	}
	err := ui.Confirm(c.Context, c.App.Reader, c.App.ErrWriter, name, action)
	return ui.Hint(ui.WithCode(err, exitDeclined), "type "+ui.Printable(name)+", or pass --yes")
}

// operator returns USER@HOST of the person who runs the command, for the history.
func operator() string {
	name := os.Getenv("SUDO_USER")
	if name == "" {
		if u, err := user.Current(); err == nil {
			name = u.Username
		} else {
			name = fmt.Sprintf("uid %d", os.Getuid())
		}
	}
	if host, err := os.Hostname(); err == nil {
		name += "@" + host
	}
	return name
}

func claimError(err error) error {
	switch {
	case errors.Is(err, readback.ErrNotShown):
		return arbiterError(err)
	case errors.Is(err, force.ErrAnonymous):
		return ui.Hint(ui.WithCode(err, exitAlive), "pass --user and --password-file; "+
			"a member without a leader accepts no logins, so stop the etcd whose data you are discarding")
	case errors.Is(err, force.ErrLeads):
		return ui.Hint(ui.WithCode(err, exitAlive), "this member leads already, and needs no claim: "+
			"see `twok status`; --override-live-survivor forces one anyway")
	case errors.Is(err, force.ErrAlive):
		return ui.Hint(ui.WithCode(err, exitAlive),
			"wait: if the survivor is running, the other member rejoins automatically; to abandon the "+
				"survivor, stop its etcd and its agent and run this again, or pass --override-live-survivor")
	case errors.Is(err, force.ErrMember):
		return ui.Hint(ui.WithCode(err, exitMember), "pass the member's name or ID (member_id in its "+
			"agent's /health); to resolve a name, pass --endpoints with its client URL, "+
			"or --data-dir on its machine, since a member without a leader may not respond")
	case errors.Is(err, force.ErrChanged):
		return ui.Hint(ui.WithCode(err, exitConflict), "nothing was written; "+
			"inspect it with `twok arbiter show`, and run this again if it is still needed")
	case errors.Is(err, force.ErrUnknown):
		return ui.Hint(ui.WithCode(err, exitUnknown), "the order may be in the record: "+
			"check with `twok arbiter show`; running this command again is safe")
	case ui.CodeOf(err) != ui.ExitError:
		return err
	}
	return arbiterError(err)
}
