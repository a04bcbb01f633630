package systemd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Plan is all that installing a service writes and starts.
type Plan struct {
	Name     string // of the unit
	Program  string
	User     Account
	Unit     *Unit
	Settings *Settings
	Files    []File   // certificates and secrets
	DropIns  []File   // for other units
	Dirs     []string // that the service writes; they are created if they are missing
	Obsolete []string // files to remove
	// Optional are files in a directory that may not exist yet. ReadWritePaths covers it only if it
	// existed when the process started, so a newer file needs a restart.
	Optional []string
	// Replaces are units that are stopped and disabled, in this order, before this one starts.
	// Those of twok are removed.
	Replaces []string
	// StandIn is one of Replaces that its drop-in makes a second name of this unit, or empty.
	StandIn string
}

func (p *Plan) unitFile() File {
	return File{Path: filepath.Join(UnitDir, p.Name), Data: []byte(p.Unit.String())}
}

// files are in the order of writing: nothing names a file that is not there yet.
func (p *Plan) files() []File {
	settings := File{Path: p.Settings.Path, Data: []byte(p.Settings.text(false)), Secrecy: RootOnly}
	return slices.Concat(p.Files, []File{settings}, p.DropIns, []File{p.unitFile()})
}

// Print shows what Apply would write and run, without any secret.
func (p *Plan) Print(w io.Writer) error {
	var b strings.Builder
	for _, f := range p.files() {
		mode, owner := f.access(p.User)
		fmt.Fprintf(&b, "==> %s (mode %04o, owner %s)\n", f.Path, mode, owner.Name)
		switch {
		case f.Path == p.Settings.Path:
			b.WriteString(p.Settings.text(true))
		case f.From != "":
			fmt.Fprintf(&b, "(a copy of %s)\n", f.From)
		case p.has(f.Path):
			b.WriteString("(not shown)\n")
		default:
			b.Write(f.Data)
		}
		b.WriteString("\n")
	}
	b.WriteString("==> commands\n")
	if p.User.Missing {
		fmt.Fprintln(&b, "useradd --system", p.User.Name)
	}
	_, err := io.WriteString(w, b.String()+p.commands(new(false)).String())
	return err
}

// Apply writes the files and starts the service, and logs each step. It says whether it changed a
// file or started anything. If a write fails, it restores the snapshot. The user must exist.
func (p *Plan) Apply(ctx context.Context, log io.Writer,
	before Snapshot) (changed bool, err error) {
	if changed, err = p.writeFiles(log); err != nil {
		// The next run would take the new copies for those that the old settings name.
		_, restoreErr := before.Restore(ctx, log)
		return false, errors.Join(err, restoreErr)
	}
	err = p.commands(&changed).run(ctx, log)
	return changed, err
}

// commands follow the writing of the files. They set restarted if they restart the service.
func (p *Plan) commands(restarted *bool) commands {
	reload := systemctlCommand("daemon-reload")
	all := commands{removeCommand(p.Obsolete), reload, systemctlCommand("enable", p.Name)}
	var retired []string // the files of twok's own units among those that are replaced
	for _, unit := range p.Replaces {
		all = append(all, command{"systemctl disable --now " + unit + "\n",
			func(ctx context.Context, log io.Writer) error { return p.replace(ctx, log, unit) }})
		if strings.HasPrefix(unit, "twok-") {
			retired = append(retired, filepath.Join(UnitDir, unit))
		}
	}
	all = append(all, command{
		"systemctl restart " + p.Name + "  # unless it is already running with this configuration\n",
		func(ctx context.Context, log io.Writer) error {
			if s, err := Show(ctx, p.Name); err != nil || p.isUpToDate(s) {
				return err
			}
			*restarted = true
			return Restart(ctx, log, p.Name)
		}})
	if len(retired) > 0 {
		all = append(all, removeCommand(retired), reload)
	}
	return all
}

// replace stops a unit, unless it is the stand-in already, whose stop would stop this service.
func (p *Plan) replace(ctx context.Context, log io.Writer, unit string) error {
	if unit != p.StandIn {
		return Disable(ctx, log, unit)
	}
	s, err := Show(ctx, unit)
	if err != nil || s.Sub == "exited" {
		return err
	}
	if err := systemctl(ctx, log, "disable", unit); err != nil {
		return err
	}
	return stopWithoutDependents(ctx, log, unit)
}

func (p *Plan) writeFiles(log io.Writer) (changed bool, err error) {
	for _, dir := range p.Dirs {
		if err := MakeDir(dir, 0o700, p.User); err != nil {
			return false, err
		}
	}
	for _, f := range p.files() {
		if err := backUp(log, f); err != nil {
			return changed, err
		}
		mode, owner := f.access(p.User)
		wrote, err := write(f.Path, f.Data, mode, owner)
		if err != nil {
			return changed, err
		}
		changed = changed || wrote
		if wrote && f.From != "" {
			fmt.Fprintf(log, "wrote %s, a copy of %s\n", f.Path, f.From)
		} else if wrote {
			fmt.Fprintln(log, "wrote", f.Path)
		}
	}
	return changed, allowTraversal(filepath.Dir(p.Settings.Path))
}

// backUp keeps a unit or drop-in that a person wrote. systemd ignores the copy.
func backUp(log io.Writer, f File) error {
	old, err := os.ReadFile(f.Path)
	switch {
	case !below(f.Path, UnitDir), errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil || bytes.HasPrefix(old, []byte(header)):
		return err
	}
	fmt.Fprintf(log, "kept the previous %s as %[1]s.bak\n", f.Path)
	_, err = write(f.Path+".bak", old, 0o600, Root)
	return err
}

// isUpToDate says whether the unit's process was started with today's program, unit and settings.
func (p *Plan) isUpToDate(s State) bool {
	running, err := os.Stat(fmt.Sprintf("/proc/%d/exe", s.PID))
	program, perr := os.Stat(p.Program)
	if s.Active != "active" || err != nil || perr != nil || !os.SameFile(running, program) {
		return false
	}
	for _, path := range []string{p.Settings.Path, p.unitFile().Path} {
		if info, err := os.Stat(path); err != nil || info.ModTime().After(s.Started) {
			return false
		}
	}
	return !slices.ContainsFunc(p.Optional, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.ModTime().After(s.Started)
	})
}
