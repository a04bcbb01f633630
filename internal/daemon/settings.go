package daemon

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"twok/internal/textfile"
)

// The settings of the frame itself.
const (
	configDir    = "config-dir"
	healthListen = "health-listen"
	logLevel     = "log-level"
)

// Option is one setting of a command.
type Option struct {
	Name  string
	Kind  Kind
	Value string // from the command line or the environment, else the default
	Given bool   // Value is not the default, so no file changes it

	AtStart bool // a change needs a restart, because the setting names an open resource
	NoFile  bool // no file may hold it
	// Tidy turns what a file holds into the value, or refuses it. It may be nil.
	Tidy func(string) (string, error)
}

// Settings are the options of a command together with the files of its --config-dir.
type Settings struct {
	command string
	options []Option
	files   map[string]string // those in use
	values  Values
}

// Load reads the directory that the option config-dir names, if it names one. command is for
// messages, such as "twok agent".
func Load(command string, options []Option) (*Settings, error) {
	s := &Settings{command: command, options: options}
	var err error
	if dir := s.dir(); dir != "" {
		if s.files, err = ReadDir(dir); err != nil {
			return nil, err
		}
	}
	s.values, err = s.resolve(s.files)
	return s, err
}

// Values returns the settings as they were at the start.
func (s *Settings) Values() Values { return s.values }

func (s *Settings) option(name string) (Option, bool) {
	i := slices.IndexFunc(s.options, func(o Option) bool { return o.Name == name })
	if i < 0 {
		return Option{}, false
	}
	return s.options[i], true
}

func (s *Settings) dir() string {
	o, _ := s.option(configDir)
	return o.Value
}

// resolve puts the files between the defaults and what was given.
func (s *Settings) resolve(files map[string]string) (Values, error) {
	v := Values{text: map[string]string{}, set: map[string]bool{}}
	for _, o := range s.options {
		v.text[o.Name], v.set[o.Name] = o.Value, o.Given
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		o, known := s.option(name)
		if !known || o.NoFile || name == configDir {
			return v, fmt.Errorf("the file %s is no setting of %s", name, s.command)
		}
		if o.Given {
			continue
		}
		value, err := files[name], error(nil)
		if o.Tidy != nil {
			value, err = o.Tidy(value)
		}
		if err = cmp.Or(err, o.Kind.check(value)); err != nil {
			return v, fmt.Errorf("the setting %s is %q: %w", name, files[name], err)
		}
		v.text[name], v.set[name] = value, true
	}
	return v, nil
}

// reload returns the values that a start with these files would have.
func (s *Settings) reload(files map[string]string) (Values, error) {
	for _, o := range s.options {
		fixed := o.AtStart || o.Name == healthListen
		if fixed && !o.Given && files[o.Name] != s.files[o.Name] {
			return Values{}, fmt.Errorf("the setting %s changes with a restart of the %s only",
				o.Name, strings.TrimPrefix(s.command, "twok "))
		}
	}
	return s.resolve(files)
}

// notASetting matches Kubernetes' own files, and the copies that editors, package managers and
// people leave beside a file.
var notASetting = regexp.MustCompile(`(?i)^[.#]|~$|^lost\+found$| copy|\(copy\)|` +
	`\.(bak|backup|old|orig|save|new|tmp|swp|rej|rpm[a-z]+|(dpkg|ucf)-[a-z]+)([.-]?[0-9-]+)?$`)

// ReadDir reads a directory of settings. Each file has a flag's name and holds its value, as in a
// mounted ConfigMap. Hidden files and backups are skipped, and so are comment lines.
func ReadDir(dir string) (map[string]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("--config-dir: %w", err)
	}
	files := map[string]string{}
	for _, e := range entries {
		if notASetting.MatchString(e.Name()) {
			continue
		}
		text, err := textfile.Read(filepath.Join(dir, e.Name())) // a symlink, in a ConfigMap's volume
		if err != nil {
			return nil, fmt.Errorf("--config-dir: %w", err)
		}
		files[e.Name()] = strings.TrimSpace(strings.Join(textfile.Entries(text), "\n"))
	}
	return files, nil
}
