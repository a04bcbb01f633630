package stores

import (
	"strings"
	"testing"

	"twok/internal/ui"
)

// The hint follows from the kind of the error, whatever words the URL brings into its text.
func TestOpenFlagHint(t *testing.T) {
	const forms, credentials = "supported URLs:", "see `twok arbiter --help`"
	for _, c := range []struct{ url, variable, want string }{
		{"ftp://TWOK_ARBITER_HOST/pair", "", forms},
		{"etcd://h:1/TWOK_ARBITER_KEY?tls=maybe", "", forms},
		{"http://u:p@h/pair", "", credentials},
		{"s3://u:p@bucket/pair", "", credentials},
		{"http://h/pair", envUser, credentials},
		{"http://h/pair", envToken, credentials},
		{"http://h/pair", envCA, credentials},
		{"etcd://h:1/pair", envUser, credentials},
		{"etcd://h:1/pair", envToken, credentials},
		{"etcd://h:1/pair", envCert, credentials},
		{"s3://bucket/pair", envUser, credentials},
		{"configmap://ns/pair", envUser, credentials},
	} {
		for _, name := range Variables() {
			t.Setenv(name, "")
		}
		if c.variable != "" {
			t.Setenv(c.variable, "x")
		}
		if _, err := OpenFlag(c.url, nil); !strings.HasPrefix(ui.HintOf(err), c.want) {
			t.Errorf("%s with %q: %v; hint %q, want %q", c.url, c.variable, err, ui.HintOf(err), c.want)
		}
	}
}
