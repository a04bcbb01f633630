package install

import (
	"context"
	"io"
	"time"

	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// RemoveOptions say how a service is removed.
type RemoveOptions struct {
	Purge bool      // also delete the settings, and the secrets that an installation wrote
	Force bool      // even if etcd needs the service now
	Log   io.Writer // gets each step
}

// restoreTimeout is how long Remove waits for etcd's own unit to run etcd again.
const restoreTimeout = 2 * time.Minute

// PrintRemove shows what Remove would run, and changes nothing.
func (svc Service) PrintRemove(ctx context.Context, o RemoveOptions, out io.Writer) error {
	r, err := svc.removal(ctx, o)
	if err != nil {
		return err
	}
	return r.Print(out)
}

// Remove stops the service and removes its unit. It deletes no data. The caller asks [MayManage]
// first.
func (svc Service) Remove(ctx context.Context, o RemoveOptions) error {
	r, err := svc.removal(ctx, o)
	if err != nil {
		return err
	}
	if err := r.Apply(ctx, o.Log); err != nil || r.Restore == "" {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
	defer cancel()
	_, err = systemd.Wait(ctx, r.Restore, o.Log,
		func(context.Context) (string, bool) { return "", true })
	return ui.Hint(err, "see `journalctl -u "+r.Restore+"`; if the other member has taken over in "+
		"the meantime, this one can only rejoin with an agent: `twok service install agent`")
}

func (svc Service) removal(ctx context.Context, o RemoveOptions) (systemd.Removal, error) {
	r := systemd.Removal{Units: []string{svc.UnitName()}}
	settings, err := systemd.ReadSettings(svc.SettingsFile)
	if err != nil {
		return r, settingsError(err)
	}
	if svc.planRemoval != nil {
		if err := svc.planRemoval(ctx, o, settings, &r); err != nil {
			return r, err
		}
	}
	if o.Purge {
		r.Files = append(r.Files, svc.copies(settings)...)
		r.Files = append(r.Files, svc.SettingsFile)
	}
	return r, nil
}
