package ui

import "testing"

func TestPrintableQuotesOnlyWhatATerminalWouldInterpret(t *testing.T) {
	for text, want := range map[string]string{
		`signed by "a\b" in Köln`: `signed by "a\b" in Köln`,
		"a\x1b[2J":                `"a\x1b[2J"`,
		"a\nb":                    `"a\nb"`,
		"a\x9b":                   `"a\x9b"`,
	} {
		if got := Printable(text); got != want {
			t.Errorf("%q: got %s", text, got)
		}
	}
}
