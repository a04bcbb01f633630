package systemdtext

import (
	"regexp"
	"strings"
)

// Properties are those of a unit, by name. One such as EnvironmentFiles has several values.
type Properties map[string][]string

// ParseProperties reads what `systemctl show` prints of one unit.
func ParseProperties(show string) Properties {
	p := Properties{}
	for line := range strings.Lines(show) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		p[name] = append(p[name], value)
	}
	return p
}

// Get is the last value of a property, or nothing.
func (p Properties) Get(name string) string {
	if values := p[name]; len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// Notifies says whether systemd waits for the service to report that it is ready.
func (p Properties) Notifies() bool { return strings.HasPrefix(p.Get("Type"), "notify") }

var word = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S+`)

// FirstWord is that of a list in which words with blanks are quoted. It keeps its quotes.
func FirstWord(list string) string { return word.FindString(list) }

// Environment lists the variables of Environment= as NAME=VALUE.
func (p Properties) Environment() (env []string) {
	for _, variable := range word.FindAllString(p.Get("Environment"), -1) {
		env = append(env, Unquote(variable))
	}
	return env
}

// EnvironmentFiles lists them as a unit does, with "-" before one that may be missing.
func (p Properties) EnvironmentFiles() (files []string) {
	for _, value := range p["EnvironmentFiles"] {
		file, optional := strings.CutSuffix(value, " (ignore_errors=yes)")
		file = strings.TrimSuffix(file, " (ignore_errors=no)")
		if optional {
			file = "-" + file
		}
		if file != "" {
			files = append(files, file)
		}
	}
	return files
}

// ExecStart returns the program, and the command's words joined by blanks, of a value like
//
//	{ path=/usr/bin/etcd ; argv[]=/usr/bin/etcd --name a ; ignore_errors=no ; … }
//
// It looks through a shell that only replaces itself with a program.
func (p Properties) ExecStart() (program, command string) {
	_, rest, _ := strings.Cut(p.Get("ExecStart"), "path=")
	program, rest, _ = strings.Cut(rest, " ; argv[]=")
	command, _, _ = strings.Cut(rest, " ; ignore_errors=")
	if m := throughShell.FindStringSubmatch(command); m != nil {
		return m[2], m[1]
	}
	return program, command
}

// throughShell matches RHEL's and Fedora's `bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd"`: variables
// of Go's runtime, and a command without the shell's syntax.
var throughShell = regexp.MustCompile(`^(?:/usr)?/bin/(?:ba)?sh -c ` +
	`(?:GO[A-Z]+=(?:\$\(nproc\)|[\w.=,]*) )*(?:exec )?((/[\w./+-]+)(?: [\w./:=,+@-]+)*)$`)

// MapWords changes each word of a list, which it gets with its quotes.
func MapWords(list string, change func(string) string) string {
	return word.ReplaceAllStringFunc(list, change)
}
