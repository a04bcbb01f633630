package agent

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	etcdapi "twok/internal/etcd/api"
)

// Either peer port can refuse the hash, and the error says which one does.
//
// Rules: P24.
func TestHashesAreTriedAtBothPorts(t *testing.T) {
	port := func(status int, text string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, text, status)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	works := port(http.StatusBadRequest, "mvcc: required revision is a future revision")
	refuses := port(http.StatusForbidden, "blocked")
	for _, c := range []struct{ own, other, want string }{
		{works, works, ""},
		{refuses, works, "of this member returns no hash"},
		{works, refuses, "of the other member returns no hash"},
	} {
		cfg := Config{PeerURL: c.own, Dialer: &etcdapi.Dialer{}}
		a := &Agent{executor: newExecutor(cfg.Default(), noHooks{})}
		err := a.tryHashes(t.Context(), 1, []string{c.other})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
