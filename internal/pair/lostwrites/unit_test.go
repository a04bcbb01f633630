package lostwrites

import (
	"strconv"
	"strings"
	"testing"
)

// Quote gives back every byte, in characters that neither a shell's single quotes nor a line can
// end.
func TestQuote(t *testing.T) {
	var all []byte
	for i := range 256 {
		all = append(all, byte(i))
	}
	for _, b := range [][]byte{all, nil, []byte("ü"), []byte("a b")} {
		q := quote(b)
		if got, err := strconv.Unquote(q); err != nil || got != string(b) {
			t.Errorf("%q: %q, %v", b, got, err)
		}
		if strings.ContainsFunc(q, func(r rune) bool { return r < ' ' || r > '~' || r == '\'' }) {
			t.Errorf("%q is quoted as %s", b, q)
		}
	}
	if s := oneLine("a\nb\u2028c\r"); strings.ContainsAny(s, "\n\r\u2028") {
		t.Errorf("%q", s)
	}
}
