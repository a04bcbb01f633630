package systemd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Removal is all that removing a service stops and deletes.
type Removal struct {
	Units   []string // they are stopped and disabled, and their files in UnitDir are deleted
	DropIns []string // that were given to other units
	Files   []string // further files to delete
	Restore string   // a unit that takes over from them, or empty
	// Stopped is called between the stop of the units and the start of Restore. It may be nil.
	Stopped func() error
}

// killAll ends a supervising agent together with its etcd. An orderly stop may hand over to the
// other member first, and no agent would be left here to rejoin.
const killAll = "[Service]\nKillMode=control-group\nKillSignal=SIGKILL\nSuccessExitStatus=SIGKILL\n"

// Print shows what Apply would run.
func (r Removal) Print(w io.Writer) error {
	_, err := fmt.Fprint(w, r.commands(), "systemctl daemon-reload\n")
	return err
}

// commands remove the units' files last, so that a removal that failed can be repeated.
func (r Removal) commands() commands {
	paths := slices.Concat(r.DropIns, r.Files)
	stop := command{run: r.stop}
	for _, unit := range r.Units {
		paths = append(paths, filepath.Join(UnitDir, unit))
		stop.text += "systemctl disable --now " + unit + "\n"
	}
	if r.Restore == "" {
		return commands{stop, removeCommand(paths)}
	}
	return commands{systemctlCommand("daemon-reload"), systemctlCommand("enable", r.Restore), stop,
		{"systemctl start --no-block " + r.Restore + "\n", r.restore}, removeCommand(paths)}
}

// Apply removes the service, and logs each step. It does not wait for Restore to be ready.
func (r Removal) Apply(ctx context.Context, log io.Writer) error {
	var temporary []string
	if r.Restore != "" {
		for _, unit := range r.Units {
			path := filepath.Join("/run/systemd/system", unit+".d", "zz-twok-remove.conf")
			if _, err := write(path, []byte(killAll), 0o644, Root); err != nil {
				return err
			}
			temporary = append(temporary, path)
		}
	}
	return errors.Join(r.commands().run(ctx, log), removeFiles(io.Discard, temporary),
		systemctl(context.WithoutCancel(ctx), log, "daemon-reload"))
}

func (r Removal) stop(ctx context.Context, log io.Writer) (err error) {
	for _, unit := range r.Units {
		err = errors.Join(err, Disable(ctx, log, unit))
	}
	if err != nil || r.Stopped == nil {
		return err
	}
	return r.Stopped()
}

// restore lets the unit that was only a stand-in run its own command again.
func (r Removal) restore(ctx context.Context, log io.Writer) error {
	s, err := Show(ctx, r.Restore)
	if err == nil && s.PID == 0 {
		err = stopWithoutDependents(ctx, log, r.Restore)
	}
	if err == nil {
		err = removeFiles(log, r.DropIns)
	}
	if err == nil {
		err = systemctl(ctx, log, "daemon-reload")
	}
	if err != nil {
		return err
	}
	return systemctl(ctx, log, "start", "--no-block", r.Restore)
}

// stopWithoutDependents stops etcd's unit, and not the clients that require it. They would stay
// stopped, and while systemd waits for them the other member would take over.
func stopWithoutDependents(ctx context.Context, log io.Writer, unit string) error {
	return systemctl(ctx, log, "stop", "--job-mode=ignore-dependencies", unit)
}

// Disable stops a unit and keeps it from starting at boot, if systemd knows it.
func Disable(ctx context.Context, log io.Writer, unit string) error {
	s, err := Show(ctx, unit)
	switch {
	case err != nil:
		return err
	case s.Loaded:
		return systemctl(ctx, log, "disable", "--now", unit)
	case s.PID != 0: // its file is gone
		return systemctl(ctx, log, "stop", unit)
	}
	return nil
}

// removeFiles removes the files that exist, and a directory of drop-ins that is empty afterwards.
func removeFiles(log io.Writer, paths []string) error {
	for _, path := range paths {
		err := os.Remove(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		fmt.Fprintln(log, "removed", path)
		if dir := filepath.Dir(path); below(dir, UnitDir, "/run/systemd/system") &&
			strings.HasSuffix(dir, ".d") {
			if err := os.Remove(dir); err != nil && !errors.Is(err, syscall.ENOTEMPTY) {
				return err
			}
		}
	}
	return nil
}
