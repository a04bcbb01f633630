package install

import (
	"crypto/x509"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"twok/internal/install/systemd"
)

func TestWhatAMoveAsks(t *testing.T) {
	for name, c := range map[string]struct {
		moveFacts
		asks, refuses bool
	}{
		"a lost arbiter":        {moveFacts{}, false, false},
		"a lone survivor":       {moveFacts{alone: true}, false, false},
		"its loser":             {moveFacts{hasRecord: true, superseded: true}, false, false},
		"an arbiter that works": {moveFacts{oldWorks: true}, true, false},
		"the second member":     {moveFacts{oldWorks: true, hasRecord: true}, false, false},
		"another pair's name":   {moveFacts{hasRecord: true, foreign: true}, false, true},
		"one of two survivors":  {moveFacts{alone: true, overridden: true}, false, true},
		"the overridden one":    {moveFacts{alone: true, overridden: true, hasRecord: true, superseded: true}, true, false},
	} {
		question, err := c.decide()
		byScript := new(installation).mustConfirm(t.Context(), question)
		if (byScript != nil) != c.asks || (err != nil) != c.refuses {
			t.Errorf("%s: %v, %v", name, byScript, err)
		}
	}
}

func TestJoinHints(t *testing.T) {
	for err, want := range map[error]string{
		x509.HostnameError{}:   "--host nat.example`",
		os.ErrDeadlineExceeded: "--host ADDRESS",
		errOtherCA:             "a proxy terminates TLS",
	} {
		if got := joinHint(err, &url.URL{Host: "nat.example:7379"}); !strings.Contains(got, want) {
			t.Errorf("%T: %s", err, got)
		}
	}
}

func TestAMoveKeepsEtcdsCommand(t *testing.T) {
	command := []string{"/usr/bin/etcd", "--data-dir", "/srv/kv data", "", `a"b\c`, "$$X %H", "it's", " agent -- "}
	unit := systemd.ParseUnit("[Service]\n")
	unit.Set("ExecStart", systemd.Command(append([]string{"/usr/bin/twok", "agent", "--"}, command...)...))
	installed := systemd.ParseUnit(unit.String())
	if got := installed.Supervised(); !slices.Equal(got, command) || installed.String() != unit.String() {
		t.Errorf("%q of\n%s", got, installed)
	}
}

func TestAMoveNamesWhatItEnds(t *testing.T) {
	for facts, want := range map[moveFacts]string{{}: "", {paused: true}: "twok pause", {drained: true}: "rejoins"} {
		if got := strings.Join(facts.reminders(), " "); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%+v: %q, want %q", facts, got, want)
		}
	}
}
