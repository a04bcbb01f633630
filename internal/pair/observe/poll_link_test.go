package observe

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"twok/internal/connect"
	"twok/internal/pair/statefile"
)

func TestWhichRepeatsCount(t *testing.T) {
	type packets = connect.Packets
	for name, c := range map[string]struct {
		before, after packets
		reused, want  bool
	}{
		"an earlier loss":   {packets{Repeated: 3}, packets{Repeated: 3}, true, false},
		"a lost request":    {packets{Repeated: 3}, packets{Repeated: 4}, true, true},
		"a lost answer":     {packets{}, packets{Repeated: 1, Duplicates: 1}, true, true},
		"a slow handshake":  {packets{}, packets{Repeated: 1, Duplicates: 1}, false, false},
		"just after it":     {packets{InFlight: 1}, packets{Repeated: 1, Duplicates: 1}, true, false},
		"a lossy handshake": {packets{}, packets{Repeated: 2, Duplicates: 1}, false, true},
	} {
		if got := wasRepeated(c.before, c.after, c.reused); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestSilentEtcdLosesNoPackets(t *testing.T) {
	t.Parallel()
	peer := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
	}))
	defer peer.Close()
	p := NewPoller(testConfig(t, silentEtcd{}), &statefile.File{}, notBlank)
	if got, err := p.sampleLink(t.Context(), peer.URL); err != nil || !got.missed || got.repeated {
		t.Errorf("%+v, %v", got, err)
	}
}
