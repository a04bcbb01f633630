package textfile

import (
	"fmt"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Read returns the text of a file; see Decode.
func Read(name string) (string, error) {
	b, err := ReadBytes(name)
	return Decode(b), err
}

// plain also removes byte order marks inside a text, because cat leaves one for each file.
var plain = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n")

// Decode returns a file's bytes as UTF-8, without byte order marks, and with LF as the line end.
func Decode(b []byte) string {
	// Neither decoder fails. A text without a byte order mark stays as it is.
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), b)
	return plain.Replace(string(text))
}

// Entries returns the lines of a text that are neither blank nor a comment, which begins with #.
// Each is as it was written, with its blanks.
func Entries(text string) (entries []string) {
	for line := range strings.SplitSeq(text, "\n") {
		if rest := strings.TrimSpace(line); rest != "" && rest[0] != '#' {
			entries = append(entries, line)
		}
	}
	return entries
}

// Secret returns the one entry of a file, with its blanks, because a password may have some. If the
// file has only one line, that line is the secret, even if it begins with #.
func Secret(name string) (string, error) {
	text, err := Read(name)
	if err != nil {
		return "", err
	}
	if only := strings.Trim(text, "\n"); strings.TrimSpace(only) != "" &&
		!strings.Contains(only, "\n") {
		return only, nil
	}
	entries := Entries(text)
	if len(entries) != 1 {
		return "", fmt.Errorf("%s must contain one line apart from comments (#), but contains %d",
			name, len(entries))
	}
	return entries[0], nil
}
