package install

import (
	"bytes"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"twok/internal/authority"
)

func TestJoinTokenAsPeoplePasteIt(t *testing.T) {
	want := joinToken{url: "https://[2001:db8::1]:7379/my-pair", caHash: "00ff", secret: "hunter2"}
	text := want.encode()
	for _, pasted := range []string{text, "  " + text + "\r\n", `"` + text + `"`, text[:40] + "\n" + text[40:],
		"```text\n" + text + "\n```\n", text + " # of my pair",
		"`" + text + "`", "```\n" + text + "\n```\n", "“" + text + "”", "‘" + text + "’", "\ufeff" + text,
		"# the arbiter\n\n" + text + "\n# end\n", text[:40] + "\u200b" + text[40:]} {
		if got, err := parseJoinToken(pasted); err != nil || got != want {
			t.Errorf("%q: %+v, %v", pasted, got, err)
		}
	}
	wrong := map[string]string{"": "no join token was given", "hunter2": "begin with",
		text[:30] + "A" + text[31:]: "damaged", text + "0": "damaged"}
	for n := len(joinTokenPrefix); n < len(text); n++ {
		wrong[text[:n]] = "damaged"
	}
	for pasted, says := range wrong {
		_, err := parseJoinToken(pasted)
		if err == nil || !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v, want %q", pasted, err, says)
		}
	}
}

func TestJoinTrustsOnlyItsCA(t *testing.T) {
	must := func(p authority.KeyPair, err error) authority.KeyPair {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	ca, other := must(authority.NewCA("CA", time.Now())), must(authority.NewCA("CA", time.Now()))
	renewed := must(ca.Renew(time.Now().Add(time.Hour)))
	token := joinToken{caHash: authority.PublicKeyHash(authority.FirstCertificate(ca.Cert))}
	here := []string{"127.0.0.1"}
	borrowed := must(other.Issue(here))
	borrowed.Cert = append(borrowed.Cert, ca.Cert...)
	for name, c := range map[string]struct {
		server authority.KeyPair
		want   []byte // nil: refused
	}{
		"its own":               {must(ca.Issue(here)), ca.Cert},
		"a renewed CA":          {must(renewed.Issue(here)), renewed.Cert},
		"another CA":            {must(other.Issue(here)), nil},
		"another name":          {must(ca.Issue([]string{"arbiter.example"})), nil},
		"the CA beside another": {borrowed, nil},
	} {
		pair, err := tls.X509KeyPair(c.server.Cert, c.server.Key)
		if err != nil {
			t.Fatal(err)
		}
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
		s.StartTLS()
		got, err := token.fetchCA(t.Context(), &url.URL{Host: s.Listener.Addr().String()})
		if !bytes.Equal(got, c.want) || (err == nil) != (c.want != nil) {
			t.Errorf("%s: %s%v", name, got, err)
		}
		s.Close()
	}
}
