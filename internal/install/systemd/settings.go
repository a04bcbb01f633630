package systemd

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"twok/deploy"
	"twok/internal/redact"
	"twok/internal/systemdtext"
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
	commented  = regexp.MustCompile(`^("[^"\\]*"|'[^']*'|[^"'\\#]*?)\s+(#.*)$`)
	plainValue = regexp.MustCompile(`^[\w@%+=:,./-]*$`)
	secretName = regexp.MustCompile(`SECRET|PASSWORD|TOKEN|(ACCESS|STORAGE)_KEY|CONNECTION_STRING`)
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
	for st := range systemdtext.Statements(text) {
		isComment := st.Text == "" || st.Text[0] == '#' || st.Text[0] == ';'
		switch c := commented.FindStringSubmatch(st.Text); {
		case st.Name == "" && ours && !isComment:
			// The line is not shown, because it may be a secret.
			return nil, fmt.Errorf("%s: line %d is not NAME=VALUE", path, st.Line)
		case st.Name == "":
			s.lines = append(s.lines, setting{value: st.Text})
		case st.Incomplete:
			return nil, fmt.Errorf("%s: the value on line %d is missing its closing quote", path, st.Line)
		case c != nil && ours:
			s.lines = append(s.lines, setting{value: c[2]}, setting{st.Name, systemdtext.Unquote(c[1])})
		default:
			s.lines = append(s.lines, setting{st.Name, st.Value})
		}
	}
	return s, nil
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
			value = redact.AzureSecrets(urlUser.ReplaceAllString(value, "${1}HIDDEN@"))
		}
		if !plainValue.MatchString(value) {
			value = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(value) +
				`"`
		}
		b.WriteString(l.name + "=" + value + "\n")
	}
	return b.String()
}
