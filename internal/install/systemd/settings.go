package systemd

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"twok/deploy"
	"twok/internal/textfile"
)

// Settings are an EnvironmentFile= of systemd. Comments and the order of lines are kept. What is
// written can also be read by a shell.
type Settings struct {
	Path  string
	lines []setting
}

// setting is a variable, or without a name a comment or an empty line in value.
type setting struct{ name, value string }

var (
	assignment = regexp.MustCompile(`(?s)^(?:export\s+)?([A-Za-z_]\w*)\s*=\s*(.*)$`)
	commented  = regexp.MustCompile(`^("[^"\\]*"|'[^']*'|[^"'\\#]*?)\s+(#.*)$`)
	plainValue = regexp.MustCompile(`^[\w@%+=:,./-]*$`)
	escaped    = regexp.MustCompile("\\\\([\\\\\"$`])")
	secretName = regexp.MustCompile(`SECRET|PASSWORD|TOKEN|ACCESS_KEY`)
	urlUser    = regexp.MustCompile(`(\w+://)?[^,]*@`)
)

// ReadSettings reads a file, which may be missing.
func ReadSettings(path string) (*Settings, error) { return readSettings(path, true) }

func readSettings(path string, ours bool) (*Settings, error) {
	text, err := textfile.Read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return parseSettings(path, text, ours)
}

// ShippedSettings reads a file of deploy.
func ShippedSettings(name string) (*Settings, error) {
	text, err := deploy.Units.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return parseSettings(name, string(text), true)
}

// parseSettings reads another program's file as systemd does. In ours, which is written again, it
// refuses a line that systemd would ignore, and gives a comment behind a value a line of its own.
func parseSettings(path, text string, ours bool) (*Settings, error) {
	s := &Settings{Path: path}
	n := 0
	statement := ""
	for line := range strings.Lines(text) {
		n++
		statement += line
		line = strings.TrimSpace(statement)
		if line == "" || line[0] == '#' || line[0] == ';' || !ours && !assignment.MatchString(line) {
			s.lines = append(s.lines, setting{value: line})
			statement = ""
			continue
		}
		m := assignment.FindStringSubmatch(line)
		if m == nil { // the line is not shown, because it may be a secret
			return nil, fmt.Errorf("%s: line %d is not NAME=VALUE", path, n)
		}
		if c := commented.FindStringSubmatch(m[2]); c != nil && ours {
			s.lines = append(s.lines, setting{value: c[2]})
			m[2] = c[1]
		}
		if value, complete := unquote(m[2]); complete {
			s.lines = append(s.lines, setting{m[1], value})
			statement = ""
		}
	}
	if statement != "" {
		return nil, fmt.Errorf("%s: the last value lacks its closing quote", path)
	}
	return s, nil
}

var (
	doubleQuoted = regexp.MustCompile(`(?s)^"((?:[^"\\]|\\.)*)"(.*)$`)
	singleQuoted = regexp.MustCompile(`(?s)^'([^']*)'(.*)$`)
	backslashed  = regexp.MustCompile(`\\(.)`)
)

// unquote reads a value as systemd does. It is not complete if it continues on the next line.
func unquote(text string) (value string, complete bool) {
	if m := singleQuoted.FindStringSubmatch(text); m != nil {
		rest, complete := unquote(strings.TrimSpace(m[2]))
		return m[1] + rest, complete
	}
	if m := doubleQuoted.FindStringSubmatch(text); m != nil {
		rest, complete := unquote(strings.TrimSpace(m[2]))
		return escaped.ReplaceAllString(strings.ReplaceAll(m[1], "\\\n", ""), "$1") + rest, complete
	}
	open := strings.HasPrefix(text, `"`) || strings.HasPrefix(text, "'") ||
		(len(text)-len(strings.TrimRight(text, `\`)))%2 == 1
	return backslashed.ReplaceAllString(strings.ReplaceAll(text, "\\\n", ""), "$1"), !open
}

// Get is empty for a variable that is not set.
func (s *Settings) Get(name string) string {
	for _, l := range slices.Backward(s.lines) {
		if l.name == name {
			return l.value
		}
	}
	return ""
}

// Set gives a variable a value, where its line stands. An empty value removes the variable.
func (s *Settings) Set(name, value string) {
	named := func(l setting) bool { return l.name == name }
	at := slices.IndexFunc(s.lines, named)
	s.lines = slices.DeleteFunc(s.lines, named)
	if at < 0 {
		at = len(s.lines)
	}
	if value != "" {
		s.lines = slices.Insert(s.lines, at, setting{name, value})
	}
}

// Environ lists the variables as NAME=VALUE.
func (s *Settings) Environ() (env []string) {
	for _, l := range s.lines {
		if l.name != "" {
			env = append(env, l.name+"="+l.value)
		}
	}
	return env
}

// text is the file. For people it has no secrets, and no comments, which may hold old ones.
func (s *Settings) text(forPeople bool) string {
	var b strings.Builder
	for _, l := range s.lines {
		value := l.value
		switch {
		case l.name == "":
			if !forPeople {
				b.WriteString(value + "\n")
			}
			continue
		case !forPeople:
		case secretName.MatchString(l.name) && !strings.HasSuffix(l.name, "_FILE") &&
			!strings.HasSuffix(l.name, "_INTERVAL"):
			value = "HIDDEN"
		default:
			value = urlUser.ReplaceAllString(value, "${1}HIDDEN@")
		}
		if !plainValue.MatchString(value) {
			value = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(value) +
				`"`
		}
		b.WriteString(l.name + "=" + value + "\n")
	}
	return b.String()
}
