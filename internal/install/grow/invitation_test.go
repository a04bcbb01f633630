package grow

import (
	"strings"
	"testing"
	"time"

	"twok/internal/paircert"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestInvitation(t *testing.T) {
	now := time.Now()
	for _, port := range paircert.Ports {
		cas := authorities{port: must(paircert.NewAuthority(port, now))}
		v := must(newInvitation(cas, now))
		text := must(v.encode())
		pasted := must(parseInvitation("`" + text[:40] + "\r\n  " + text[40:] + "`\n"))
		if !pasted.key.Equal(v.key) {
			t.Errorf("%s: the key has not arrived", port)
		}
		if (pasted.cert != nil) != (port == paircert.Client) || pasted.caHash != v.caHash ||
			pasted.cert != nil && pasted.cert.NotAfter.After(now.Add(time.Hour)) {
			t.Errorf("%s: the certificate is missing, needless, or valid for too long", port)
		}
		for end := range len(text) {
			if _, err := parseInvitation(text[:end]); err == nil || strings.Contains(err.Error(), text[18:30]) {
				t.Fatalf("%s: cut off at %d: %v", port, end, err)
			}
		}
	}
}
