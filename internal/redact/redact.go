package redact

import (
	"io"
	"regexp"
	"strings"
)

// password matches up to the last @ of a word, because people leave / and @ in a password
// unescaped. A port with a path behind it is no password.
var (
	password = regexp.MustCompile(`(://[^\s"/:@\[]*):([^\s"]*)@`)
	port     = regexp.MustCompile(`^\d+[/,]`)
)

// URLs returns the text with "xxxxx" in place of the password of each URL, as url.Redacted does.
func URLs(text string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	parts := strings.Split(text, "://") // each URL of a list has its own password
	for i := 1; i < len(parts); i++ {
		part := "://" + parts[i]
		if m := password.FindStringSubmatch(part); m != nil && !port.MatchString(m[2]) {
			parts[i] = m[1][len("://"):] + ":xxxxx@" + part[len(m[0]):]
		}
	}
	return strings.Join(parts, "://")
}

// Writer applies URLs to each write, which must hold whole lines.
func Writer(w io.Writer) io.Writer { return writer{w} }

type writer struct{ to io.Writer }

func (w writer) Write(b []byte) (int, error) {
	if _, err := io.WriteString(w.to, URLs(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}
