package etcdunit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/systemd"
	"twok/internal/textfile"
)

// Unit is one that starts etcd itself, and no wrapper or container.
type Unit struct {
	Name    string
	Version string // of its etcd
	User    systemd.Account
	Given   etcdprocess.Given
	Next    etcdprocess.Local // the etcd that it would start

	unitFiles, envFiles []string          // in the order in which systemd reads them
	texts               map[string]string // of those that exist, and of the configuration file
}

// ErrNoUnit says that systemd does not know the name.
var ErrNoUnit = errors.New("this machine has no such unit")

// Read asks systemd, which must have loaded the unit's present files.
func Read(ctx context.Context, name string) (*Unit, error) {
	state, stateErr := systemd.Show(ctx, name)
	p, err := systemd.Properties(ctx, name, "ExecStart,User,FragmentPath,DropInPaths")
	if err := cmp.Or(stateErr, err); err != nil {
		return nil, err
	}
	if !state.Loaded {
		return nil, fmt.Errorf("%w: %s", ErrNoUnit, name)
	}
	u := &Unit{Name: name, texts: map[string]string{},
		Next:      etcdprocess.Local{WorkDir: cmp.Or(state.Directory, "/")},
		unitFiles: append(p["FragmentPath"], strings.Fields(p.Get("DropInPaths"))...)}
	for _, file := range state.EnvironmentFiles {
		u.envFiles = append(u.envFiles, strings.TrimPrefix(file, "-"))
	}
	program, command := p.ExecStart()
	u.Version, err = etcdprocess.VersionOf(ctx, program)
	if err != nil {
		return nil, fmt.Errorf("%s runs %s, which is not etcd itself: %w", name, program, err)
	}
	u.User, err = systemd.Lookup(cmp.Or(p.Get("User"), "root"))
	if err != nil {
		return nil, err
	}
	env, err := state.Environ()
	if err == nil {
		err = u.readSettings(command, env)
	}
	if err != nil {
		return nil, fmt.Errorf("the settings of %s: %w", name, err)
	}
	return u, nil
}

func (u *Unit) readSettings(command string, assignments []string) (err error) {
	for _, file := range slices.Concat(u.unitFiles, u.envFiles, []string{u.dropIn()}) {
		if _, err := u.load(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	variables := map[string]string{}
	for _, a := range assignments {
		name, value, _ := strings.Cut(a, "=")
		variables[name] = value
	}
	var env []string
	for name, value := range variables {
		env = append(env, name+"="+value)
	}
	command = os.Expand(command, func(name string) string { return variables[name] })
	u.Given, err = etcdprocess.ParseGiven(splitCommand(command), env, u.load)
	if err != nil {
		return err
	}
	u.Next.Flags, err = u.Given.Flags()
	u.Next.DataDir = u.Next.Path(u.Next.Flags.DataDir)
	return err
}

func (u *Unit) load(path string) ([]byte, error) {
	path = u.Next.Path(path)
	data, err := textfile.ReadBytes(path)
	if err == nil {
		u.texts[path] = string(data)
	}
	return data, err
}

// addedMark begins the drop-in's comments that name a listener which twok has added.
const addedMark = "# twok has made etcd listen on "

// Added returns the URLs that Edit.NoteAdded was given.
func (u *Unit) Added() (urls []string) {
	for line := range strings.Lines(u.texts[u.dropIn()]) {
		if url, found := strings.CutPrefix(strings.TrimSpace(line), addedMark); found {
			urls = append(urls, url)
		}
	}
	return urls
}

// dropIn has the settings for which the unit has no file of its own.
func (u *Unit) dropIn() string {
	return filepath.Join(systemd.UnitDir, u.Name+".d", "twok-pair.conf")
}

// splitCommand goes by the flags, because systemd shows a command without its quotes.
func splitCommand(command string) (argv []string) {
	hasValue := false
	for word := range strings.FieldsSeq(command) {
		isFlag := strings.HasPrefix(word, "-")
		if hasValue && !isFlag {
			argv[len(argv)-1] += " " + word
			continue
		}
		argv = append(argv, word)
		hasValue = !isFlag || strings.Contains(word, "=")
	}
	return argv
}
