package process

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"twok/internal/systemdtext"
	"twok/internal/unprivileged"
)

// Next is what the next start of etcd will run, compared with the etcd that runs now.
type Next struct {
	// Version is the program's version, if it accepts its flags. Empty: the program is not etcd
	// itself, or it is not known what will be run.
	Version string
	// Err: the program cannot be run, or does not take its flags.
	Err error
	// NotRun says why the program's flags cannot be tried here, although its version is known.
	NotRun error
	// Changed lists what was replaced or modified since the running etcd was started.
	Changed []string
	// Unsafe is Flags.Unsafe of the next start, as far as its flags can be read.
	Unsafe bool
	// OnlyJoins says that the next start is known to found no cluster on an empty data directory.
	OnlyJoins bool
	// Unread says why flags that have changed cannot be read, and Unseen why it is not known whether
	// they have changed.
	Unread, Unseen error
}

// command is a program with its arguments, as a process sees its path.
type command struct {
	program string
	args    []string
}

func (s *supervisor) Next(ctx context.Context, _ Service) Next {
	program, err := exec.LookPath(s.cfg.Argv[0])
	if err == nil {
		program, err = filepath.Abs(program) // try looks for it below the root of etcd's process
	}
	flags, flagsErr := s.commandFlags()
	if err != nil || flagsErr != nil {
		return Next{} // Command reports the error
	}
	id, _, ok := s.etcd()
	if !ok {
		id = StartID{}
	}
	file := Local{WorkDir: resolved(".")}.Path(flags.ConfigFile)
	n := s.try(ctx, id, command{program, s.cfg.Argv[1:]}, []string{file})
	n.Unsafe = flags.Unsafe()
	return n
}

func (s *external) Next(ctx context.Context, unit Service) Next {
	p := s.Process()
	program, err := os.Readlink(exeOf(p.PID))
	argv, aerr := readProcStrings(p.PID, "cmdline")
	if !p.Running || err != nil || aerr != nil || len(argv) == 0 {
		return Next{} // other checks report this
	}
	c := command{strings.TrimSuffix(program, " (deleted)"), argv[1:]}
	if unit.Program == argv[0] && filepath.IsAbs(unit.Program) {
		// It may be a symbolic link that names another release by now. The agent's sandbox can hide the
		// link's target, and then only the running binary is known.
		if _, err := os.Stat(fmt.Sprintf("/proc/%d/root%s", p.PID, unit.Program)); err == nil {
			c.program = unit.Program
		}
	}
	var changed []string
	if unit.Reload {
		changed = append(changed,
			"the files of "+unit.Name+", which systemd has not read yet (systemctl daemon-reload)")
	}
	w := strings.Fields(unit.Command)
	if len(w) > 0 && unit.Command != strings.Join(argv, " ") && !strings.Contains(unit.Command, "$") {
		// A wrapper has another command than the etcd that it started.
		if _, err := s.versions.of(ctx, fmt.Sprintf("/proc/%d/root%s", p.PID, unit.Program)); err == nil {
			c = command{unit.Program, w[1:]}
			changed = append(changed, "the command of "+unit.Name)
		}
	}
	// The check etcd-environment reports a unit that reads the agent's settings.
	files := slices.DeleteFunc(slices.Clone(unit.Files),
		func(file string) bool { return file == AgentEnvFile })
	if f, err := s.reads.read(ctx, p.StartID); err == nil {
		cwd, _ := os.Readlink(fmt.Sprintf("/proc/%d/cwd", p.PID)) // without it try skips a relative path
		files = append(files, Local{WorkDir: cwd}.Path(f.ConfigFile))
	}
	n := s.try(ctx, p.StartID, c, files)
	n.Changed = append(changed, n.Changed...)
	n.readFlags(p.StartID, c, unit, &s.loaded)
	n.Err = cmp.Or(n.Err, missingVariables(p.StartID, unit))
	if !p.StartID.lives() {
		n.Unread = nil
		n.Unseen = nil
	}
	return n
}

// missingVariables looks from both sandboxes, because either may hide a file that systemd sees.
func missingVariables(id StartID, unit Service) error {
	for _, file := range unit.required {
		_, ourErr := os.Stat(file)
		_, theirErr := readIn(id.PID, file)
		isPattern := strings.ContainsAny(file, "*?[")
		isMissing := errors.Is(ourErr, fs.ErrNotExist) && errors.Is(theirErr, fs.ErrNotExist)
		if isMissing && !isPattern && id.lives() {
			return fmt.Errorf("systemd would not start %s: its EnvironmentFile %s is missing",
				unit.Name, file)
		}
	}
	return nil
}

// readVariables reads an EnvironmentFile, which often only root may. One that has not changed adds
// nothing to the variables of the running etcd.
func (n *Next) readVariables(id StartID, file string, loaded *loadedFiles) []byte {
	content, err := readIn(id.PID, file)
	if err == nil || errors.Is(err, fs.ErrNotExist) || file == AgentEnvFile {
		return content
	}
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err // its path is below /proc
	}
	switch changed, statErr := loaded.changed(id, file); {
	case statErr != nil:
		n.Unseen = errors.Join(n.Unseen, fmt.Errorf("%s: %w", file, err))
	case changed:
		n.Unread = errors.Join(n.Unread, fmt.Errorf("%s has changed since etcd's start: %w", file, err))
	}
	return nil
}

// readFlags reads the flags that a command would have in place of the running etcd, with the
// variables that its unit sets by now.
func (n *Next) readFlags(id StartID, c command, unit Service, loaded *loadedFiles) {
	assignments, err := readProcStrings(id.PID, "environ")
	n.Unread = err
	assignments = append(assignments, unit.environment...)
	for _, file := range unit.Files {
		content := n.readVariables(id, file, loaded)
		for s := range systemdtext.Statements(string(content)) {
			if s.Name != "" && !s.Exported {
				assignments = append(assignments, s.Name+"="+s.Value)
			}
		}
	}
	// systemd takes quotes out once more when it splits a variable into words.
	const blanksAndQuotes = " \t\r\n\"'"
	var env []string
	values := map[string]string{}
	for _, a := range assignments {
		name, value, _ := strings.Cut(a, "=")
		values[name] = strings.Trim(value, blanksAndQuotes)
		env = append(env, name+"="+values[name])
	}
	valueOf := func(name string) string { return values[name] }
	expanded := strings.Fields(os.Expand(unit.Command, valueOf))
	if len(expanded) > 0 && unit.Program == c.program { // else the unit starts a wrapper
		c.args = expanded[1:]
	}
	read := func(path string) ([]byte, error) { return readIn(id.PID, path) }
	flags, err := parseFlags(append([]string{c.program}, c.args...), env, read)
	n.Unsafe = err == nil && flags.Unsafe()
	n.OnlyJoins = err == nil && n.Unread == nil && !flags.Founds
	if len(n.Changed) > 0 { // else systemd splits the command in another way than this function
		n.Unread = errors.Join(n.Unread, err)
	} else if _, isFile := errors.AsType[*fs.PathError](err); isFile {
		n.Unseen = errors.Join(n.Unseen, err)
	}
}

// try tests a command without starting etcd, beside the etcd that runs.
func (t *tracker) try(ctx context.Context, id StartID, c command, files []string) Next {
	root := ""
	if id.PID != 0 {
		root = fmt.Sprintf("/proc/%d/root", id.PID)
	}
	var n Next
	path := filepath.Join(root, c.program)
	if _, err := os.Stat(path); err != nil {
		if _, gone := os.Stat(root + "/"); gone != nil { // etcd has ended, or cannot be inspected
			err = fmt.Errorf("%w: %w", ErrUntried, err)
		}
		n.Err = fmt.Errorf("the binary for etcd's next start: %w", err)
		return n
	}
	v, err := t.versions.of(ctx, path)
	if err != nil {
		if errors.Is(err, ErrUntried) {
			n.Err = err
		}
		return n // else a wrapper
	}
	err = t.versions.acceptsArgs(ctx, path, c.args)
	if errors.Is(err, unprivileged.ErrOnlyAsRoot) {
		n.NotRun = unprivileged.ErrOnlyAsRoot
	} else if err != nil {
		n.Err = err
		return n
	}
	n.Version = v
	if id.PID == 0 {
		return n
	}
	now, err := inodeAt(exeOf(id.PID))
	file, ferr := inodeAt(path)
	if err == nil && ferr == nil && now != file {
		n.Changed = append(n.Changed, fmt.Sprintf("%s (etcd %s now)", c.program, v))
	}
	for _, f := range files {
		if !filepath.IsAbs(f) {
			continue
		}
		if changed, err := t.loaded.changed(id, f); changed && err == nil { // readFlags has the errors
			n.Changed = append(n.Changed, f)
		}
	}
	return n
}

// acceptsArgs says whether an etcd accepts a command line. It reads all of its flags before it
// prints its version, and starts nothing then.
func (v *versions) acceptsArgs(ctx context.Context, exe string, args []string) error {
	isVersion := func(a string) bool { return strings.HasPrefix(strings.TrimLeft(a, "-"), "version") }
	if slices.ContainsFunc(args, isVersion) {
		return nil // --version=false would start it
	}
	file, err := keyOf(exe)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUntried, err)
	}
	key := acceptedCommand{file, strings.Join(args, "\x00")}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.accepted == key {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	out, err := unprivileged.Output(ctx, exe, append([]string{"--version"}, args...)...)
	if err == nil {
		v.accepted = key
		return nil
	}
	if err := cmp.Or(untried(ctx, err), ofExitedProcess(exe, err)); err != nil {
		return err
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		out = append(exit.Stderr, out...)
	}
	first, _, _ := bytes.Cut(bytes.TrimSpace(out), []byte("\n"))
	return fmt.Errorf("etcd does not accept its command line: %w: %s", err, first)
}

// StartedBefore returns a time just after the start of the process. A file that is older was not
// written by it.
func (id StartID) StartedBefore() (time.Time, error) {
	const precision = 20 * time.Millisecond // of the start's time
	started, err := startedAt(id)
	return started.Add(precision), err
}

func startedAt(id StartID) (time.Time, error) {
	b, err := os.ReadFile("/proc/uptime")
	if err != nil {
		return time.Time{}, err
	}
	up, err := strconv.ParseFloat(strings.Fields(string(b))[0], 64)
	if err != nil {
		return time.Time{}, err
	}
	const ticks = 100 // a second, on every architecture that Go knows
	return time.Now().Add(-time.Duration((up - float64(id.Ticks)/ticks) * float64(time.Second))), nil
}
