package etcdunit

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/systemd"
	"twok/internal/systemdtext"
)

// This file sets one value in the text of a file. Only withKey and withLine add what is not there.

// replaceLast replaces the first group of a pattern's last match.
func replaceLast(text, pattern string, with func(old string) string) string {
	all := regexp.MustCompile(pattern).FindAllStringSubmatchIndex(text, -1)
	if len(all) == 0 {
		return text
	}
	at := all[len(all)-1]
	return text[:at[2]] + with(text[at[2]:at[3]]) + text[at[3]:]
}

// withFlag is for a command line in a unit or in a variable.
func withFlag(text, flag, value string) string {
	const outsideComment = `(?m)^[ \t]*(?:[^#;\s].*[ \t=])?["']?`
	const word = `(?:=|(?:[ \t]|\\\r?\n)+)["']?([^-\s"'\\][^\s"'\\]*)`
	return replaceLast(text, outsideComment+`--?`+regexp.QuoteMeta(flag)+word,
		func(string) string { return value })
}

// withVariable is for an environment file.
func withVariable(text, name, value string) string {
	if value == "" {
		return replaceLast(text, `(?m)^([ \t]*`+regexp.QuoteMeta(name)+`[ \t]*=.*\n?)`,
			func(string) string { return "" })
	}
	return replaceLast(text, `(?m)^[ \t]*(`+regexp.QuoteMeta(name)+`[ \t]*=[^\r\n]*)`,
		func(string) string { return assignment(name, value) })
}

func assignment(name, value string) string {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")
	return name + `="` + escape.Replace(value) + `"`
}

// withEnvironment is for Environment= in a unit.
func withEnvironment(text, name, value string) string {
	set := func(word string) string {
		if strings.HasPrefix(systemdtext.Unquote(word), name+"=") {
			return systemd.Words(name + "=" + value)
		}
		return word
	}
	return replaceLast(text, `(?m)^[ \t]*Environment[ \t]*=(.*\b`+regexp.QuoteMeta(name)+`=.*)`,
		func(list string) string { return systemdtext.MapWords(list, set) })
}

func lineEnd(text string) string {
	if strings.Contains(text, "\r\n") {
		return "\r\n"
	}
	return "\n"
}

func withLine(text, line string) string {
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += lineEnd(text)
	}
	return text + line + lineEnd(text)
}

var (
	numberOrBool = regexp.MustCompile(`^(\d+|true|false)$`)
	// textFlags may look like numbers.
	textFlags = []string{"name", "auto-compaction-retention"}
)

// withKey is for a configuration file in YAML's block style.
func withKey(text, flag, value string) string {
	if !numberOrBool.MatchString(value) || slices.Contains(textFlags, flag) {
		value = strconv.Quote(value)
	}
	section, key := etcdprocess.FileKey(flag)
	if section == "" {
		return withEntry(text, "", key, value)
	}
	block := `(?mi)^\x{feff}?(` + section + `[ \t]*:.*(?:(?:\n(?:#.*|\r?))*\n[ \t].*)*\n?)`
	if !regexp.MustCompile(block).MatchString(text) {
		text = withLine(text, section+":")
	}
	return replaceLast(text, block, func(lines string) string {
		indent := "  "
		if m := regexp.MustCompile(`\n( +)[^#\s]`).FindStringSubmatch(lines); m != nil {
			indent = m[1]
		}
		return withEntry(lines, indent, key, value)
	})
}

// withEntry keeps a comment behind the value.
func withEntry(text, indent, key, value string) string {
	entry := `(?mi)^\x{feff}?` + indent + `["']?` + regexp.QuoteMeta(key) +
		`["']?[ \t]*:(.*?)(?:[ \t]+#.*|\r?)$`
	if !regexp.MustCompile(entry).MatchString(text) {
		return withLine(text, indent+key+": "+value)
	}
	return replaceLast(text, entry, func(string) string { return " " + value })
}
