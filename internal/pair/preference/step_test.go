package preference

import (
	"strings"
	"testing"
	"time"
)

// Each letter is a second: the other member is heavier (h), equal (e) or lighter (l), the pair is
// not whole (-), or has two versions (v). A ^ marks each transfer.
func TestStep(t *testing.T) {
	for _, c := range [][2]string{
		{"hhhhhhhh", "   ^   ^"},
		{"eeeellll", "        "},
		{"eeeeeh", "     ^"},
		{"hhh-hhhh", "       ^"},
		{"vvvvvhhh", "        "},
	} {
		var s State
		var got strings.Builder
		for i, letter := range c[0] {
			var transfer bool
			s, transfer = Step(s, Observation{Now: time.Duration(i) * time.Second, ReturnAfter: 3 * time.Second,
				Leads: letter != '-', MixedVersions: letter == 'v',
				OtherWeight: map[rune]int{'h': 1, 'v': 1, '-': 1, 'l': -1}[letter]})
			got.WriteString(map[bool]string{true: "^", false: " "}[transfer])
		}
		if got.String() != c[1] {
			t.Errorf("%s\n%s, want\n%s", c[0], &got, c[1])
		}
	}
}
