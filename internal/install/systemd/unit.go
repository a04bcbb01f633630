package systemd

import (
	"cmp"
	"errors"
	"fmt"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"twok/deploy"
	"twok/internal/systemdtext"
)

// header marks the units that this package wrote.
const header = "# Written by `twok service install`, which replaces it. " +
	"Put changes into `systemctl edit`.\n"

// Unit is the text of a unit or a drop-in, with each assignment on one line. It is kept as lines,
// because go-systemd's package unit drops comments, and those of the shipped units are installed.
type Unit struct{ lines []string }

// Shipped returns a file of deploy, with program in place of /usr/local/bin/twok, and without the
// opening comment on how to install it by hand.
func Shipped(name, program string) (*Unit, error) {
	text, err := deploy.Units.ReadFile(name)
	if err != nil {
		return nil, err
	}
	u := ParseUnit(strings.ReplaceAll(string(text), "/usr/local/bin/twok", Command(program)))
	for len(u.lines) > 0 && !strings.HasPrefix(u.lines[0], "[") {
		u.lines = u.lines[1:]
	}
	return u, nil
}

// ParseUnit reads the text of a unit. A line that ends with a backslash goes on in the next one.
func ParseUnit(text string) *Unit {
	u := &Unit{}
	var parts []string
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		isComment := len(parts) == 0 && strings.IndexAny(line, "#;") == 0
		if len(parts) > 0 {
			line = strings.TrimLeft(line, " ")
		}
		if part, goesOn := strings.CutSuffix(line, `\`); goesOn && !isComment {
			parts = append(parts, strings.TrimRight(part, " "))
			continue
		}
		u.lines = append(u.lines, strings.Join(append(parts, line), " "))
		parts = nil
	}
	if len(parts) > 0 {
		u.lines = append(u.lines, strings.Join(parts, " "))
	}
	return u
}

// Get returns the last value of a key, or nothing.
func (u *Unit) Get(key string) string {
	for _, line := range slices.Backward(u.lines) {
		if value, ok := strings.CutPrefix(line, key+"="); ok {
			return value
		}
	}
	return ""
}

// DataDir is the directory that `twok service install` has let the unit write, which it names
// first. It is empty for a unit written by hand, whose ReadWritePaths= may be for anything.
func (u *Unit) DataDir() string {
	if u.lines[0]+"\n" != header {
		return ""
	}
	return unquoteWord(systemdtext.FirstWord(u.Get("ReadWritePaths")))
}

// Supervised is the command after -- in ExecStart=. It is nil for a unit written by hand.
func (u *Unit) Supervised() (command []string) {
	if u.lines[0]+"\n" != header {
		return nil
	}
	_, words, _ := strings.Cut(u.Get("ExecStart"), " agent -- ")
	systemdtext.MapWords(words, func(word string) string {
		command = append(command, strings.ReplaceAll(unquoteWord(word), "$$", "$"))
		return word
	})
	return command
}

// unquoteWord undoes Words.
func unquoteWord(word string) string {
	if plain, err := strconv.Unquote(word); err == nil {
		word = plain
	}
	return strings.ReplaceAll(word, "%%", "%")
}

// Set replaces all assignments of a key, where the first one stands. A new key goes into [Service].
// Without values the key is removed, and so are the comments above it.
func (u *Unit) Set(key string, values ...string) {
	assigns := func(line string) bool { return strings.HasPrefix(line, key+"=") }
	at := slices.IndexFunc(u.lines, assigns)
	u.lines = slices.DeleteFunc(u.lines, assigns)
	for len(values) == 0 && at > 0 && strings.HasPrefix(u.lines[at-1], "#") {
		u.lines = slices.Delete(u.lines, at-1, at)
		at = at - 1
	}
	if at < 0 {
		at = slices.Index(u.lines, "[Service]") + 1
	}
	for i, value := range values {
		u.lines = slices.Insert(u.lines, at+i, key+"="+value)
	}
}

// Replace replaces a text in all values.
func (u *Unit) Replace(old, text string) {
	for i, line := range u.lines {
		if !strings.HasPrefix(line, "#") {
			u.lines[i] = strings.ReplaceAll(line, old, text)
		}
	}
}

// Append adds lines at the end.
func (u *Unit) Append(lines ...string) { u.lines = append(u.lines, lines...) }

// Rename replaces the name of another unit wherever a value has it as a word.
func (u *Unit) Rename(from, to string) {
	for i, line := range u.lines {
		if key, value, ok := strings.Cut(line, "="); ok && !strings.HasPrefix(line, "#") {
			words := strings.Split(value, " ")
			if j := slices.Index(words, from); j >= 0 {
				words[j] = to
			}
			u.lines[i] = key + "=" + strings.Join(words, " ")
		}
	}
}

// RunAs sets the user. Root in place of another user keeps its capabilities, which it needs for
// that user's files.
func (u *Unit) RunAs(a Account) {
	u.Set("DynamicUser")
	if a.UID == 0 && !a.Missing {
		if u.Get("User") != "" {
			u.Set("CapabilityBoundingSet")
		}
		u.Set("User")
		u.Set("Group")
		return
	}
	u.Set("Group", a.Group)
	u.Set("User", a.Name)
	var groups []string
	for _, id := range a.Groups {
		if id != a.GID {
			groups = append(groups, groupName(id))
		}
	}
	if len(groups) > 0 {
		u.Set("SupplementaryGroups", strings.Join(groups, " "))
	}
}

// AllowPaths lifts as much of the unit's sandbox as would hide these paths.
func (u *Unit) AllowPaths(paths ...string) {
	for _, path := range paths {
		if inHome(path) && u.Get("ProtectHome") != "" {
			u.Set("ProtectHome", "read-only")
		}
		if inTemp(path) {
			u.Set("PrivateTmp")
		}
	}
}

// WritingToMount returns a copy that may write to dir. It does not name dir in ReadWritePaths=,
// because systemd would then look at it before each start, and wait for a mount that hangs.
func (u *Unit) WritingToMount(dir string) *Unit {
	wider := &Unit{lines: slices.Clone(u.lines)}
	wider.Set("ProtectSystem", "full")
	wider.AllowPaths(dir)
	if inHome(dir) {
		wider.Set("ProtectHome")
	}
	return wider
}

func inHome(path string) bool { return below(path, "/root", "/home", "/run/user") }
func inTemp(path string) bool { return below(path, "/tmp", "/var/tmp") }

func below(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		return strings.HasPrefix(path+"/", dir+"/")
	})
}

func (u *Unit) String() string {
	return header + strings.TrimPrefix(strings.Join(u.lines, "\n"), header) + "\n"
}

// Words quotes words for a setting that takes a list, so that systemd expands nothing in them.
func Words(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		if word == "" || !plainValue.MatchString(word) {
			word = strconv.Quote(word)
		}
		quoted[i] = strings.ReplaceAll(word, "%", "%%")
	}
	return strings.Join(quoted, " ")
}

// Command is Words for ExecStart=, where systemd also expands variables.
func Command(argv ...string) string { return strings.ReplaceAll(Words(argv...), "$", "$$") }

// Account is the user and the groups that RunAs has put into a unit.
func (u *Unit) Account() (Account, error) {
	name := cmp.Or(u.Get("User"), Root.Name)
	a, err := Lookup(name)
	if errors.As(err, new(user.UnknownUserIdError)) {
		a, err = parseAccount([]string{name, name})
	}
	if err != nil {
		return Account{}, err
	}
	if a.Missing {
		return Account{}, fmt.Errorf("the unit's user %s does not exist", name)
	}
	if group := u.Get("Group"); group != "" {
		a.GID, err = groupID(group)
		if err != nil {
			return Account{}, err
		}
	}
	for group := range strings.FieldsSeq(u.Get("SupplementaryGroups")) {
		id, err := groupID(group)
		if err != nil {
			return Account{}, err
		}
		a.Groups = append(a.Groups, id)
	}
	return a, nil
}
