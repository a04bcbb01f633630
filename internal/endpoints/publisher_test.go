package endpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap/zaptest"

	"twok/internal/daemon"
	"twok/testing/lab"
)

// fakeAPI serves a world over HTTPS, and is the server of its machine a too. The tests in
// testing/e2e/sites use real apiservers.
type fakeAPI struct {
	sync.Mutex
	*world
	cfg    Config
	refuse func(*http.Request) int // a status, or 0
	denied string                  // a verb
}

func newFakeAPI(t *testing.T) *fakeAPI {
	t.Parallel()
	f := &fakeAPI{world: settled(t, "a", "b"), refuse: func(*http.Request) int { return 0 }}
	f.remove("kubernetes-a")
	f.racing = true // both machines have one address
	s := httptest.NewTLSServer(f)
	t.Cleanup(s.Close)
	addr := netip.MustParseAddrPort(s.Listener.Addr().String())
	f.at("a").address, f.cfg = addr.Addr(), f.at("a").cfg
	f.cfg.Port = int(addr.Port())
	f.cfg.Server = s.URL
	f.cfg.ProbeTimeout = 10 * second
	f.cfg.APIServerPort = f.cfg.Port
	f.edit("kubernetes-b", func(s *slice) { // the publisher probes it
		s.Endpoints[0].Addresses = []string{addr.Addr().String()}
		s.Ports = https(f.cfg.Port)
	})
	f.cfg.Kubeconfig = filepath.Join(t.TempDir(), "config")
	err := os.WriteFile(f.cfg.Kubeconfig, []byte(`{current-context: x, contexts: [{name: x, context: {cluster: x}}],
clusters: [{name: x, cluster: {server: "`+s.URL+`", insecure-skip-tls-verify: true}}]}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *fakeAPI) with(do func()) {
	f.Lock()
	defer f.Unlock()
	do()
}

func (f *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the publisher has ended
	}
	f.Lock()
	defer f.Unlock()
	status, answer := f.refuse(r), any(map[string]string{"message": "as the test wants"})
	if status == 0 {
		status, answer = f.answer(r.Method, r.URL.Path, body)
	}
	w.Header().Set("Retry-After", "2")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(answer) // it fails only if the publisher has ended
}

func (f *fakeAPI) answer(method, at string, body []byte) (int, any) {
	v := f.view(f.at("a"))
	switch {
	case at == reviewsPath:
		allowed := !strings.Contains(string(body), `"verb":"`+f.denied+`"`)
		return 201, map[string]any{"status": map[string]bool{"allowed": allowed}}
	case method == http.MethodDelete:
		f.remove(path.Base(at))
		return 200, nil
	case method != http.MethodGet:
		var x write
		into := any(&x.slice)
		if strings.HasPrefix(at, legacyPath) {
			into = &x.legacy
		}
		if err := json.Unmarshal(body, into); err != nil {
			return 400, err.Error()
		}
		f.writes++
		return map[bool]int{true: 200, false: 409}[f.write(x)], nil
	}
	answer, ok := map[string]any{
		"/readyz": "ok", "/api/v1/nodes/a": v.node, legacyPath + "/kubernetes": v.legacy,
		slicesPath + "/kubernetes": v.defaultSlice,
		slicesPath:                 map[string]any{"items": v.slices},
		leasesPath:                 map[string]any{"items": v.leases},
	}[at]
	return map[bool]int{true: 200, false: 404}[ok], answer
}

func (f *fakeAPI) start(t *testing.T, out io.Writer) *Publisher {
	p, err := New(f.cfg, zaptest.NewLogger(t), out)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- p.Run(t.Context()) }()
	t.Cleanup(func() {
		if <-done != nil {
			t.Error("Run has failed")
		}
	})
	return p
}

func (f *fakeAPI) until(want string) {
	f.Helper()
	lab.Until(f.TB, "the Service is "+want, func() (ok bool) {
		f.with(func() { ok = f.picture() == want })
		return ok
	})
}

func request(p *Publisher, route string) (int, string) {
	w := httptest.NewRecorder()
	inForce := func() daemon.Reload { return daemon.Reload{State: daemon.InForce} }
	daemon.Routes(p, inForce).ServeHTTP(w, httptest.NewRequest(http.MethodGet, route, nil))
	return w.Code, w.Body.String()
}

func answers(t *testing.T, p *Publisher, route string, code int, text string) {
	t.Helper()
	lab.Eventually(t, route, func(context.Context) error {
		if got, body := request(p, route); got != code || !strings.Contains(body, text) {
			return fmt.Errorf("%d %s, want %d %q", got, body, code, text)
		}
		return nil
	})
}

func TestPublisher(t *testing.T) {
	f := newFakeAPI(t)
	p := f.start(t, nil)
	answers(t, p, "/health", 200, `"server": "ready"`)
	answers(t, p, "/readyz", 200, "ok")
	answers(t, p, "/livez", 200, "ok")
	answers(t, p, "/metrics", 200, "twok_endpoints_service_ready 2\n")

	page, err := os.ReadFile("../../docs/endpoints.md")
	if err != nil {
		t.Fatal(err)
	}
	_, scraped := request(p, "/metrics")
	names := func(text string) []string {
		return slices.Compact(slices.Sorted(slices.Values(regexp.MustCompile(metricPrefix+`\w+`).FindAllString(text, -1))))
	}
	if got, want := names(string(page)), names(scraped); !slices.Equal(got, want) {
		t.Errorf("the page has the metrics %v, want %v", got, want)
	}
	for _, code := range Codes {
		if !strings.Contains(string(page), "| `"+string(code)+"` |") {
			t.Errorf("the page does not explain %s", code)
		}
	}

	f.with(func() {
		f.refuse = func(r *http.Request) int { return map[string]int{"/readyz": 500}[r.URL.Path] }
	})
	f.until("!a=a b=b,a")
	answers(t, p, "/readyz", 503, "/readyz: 500 Internal Server Error")
	answers(t, p, "/metrics", 200, `twok_endpoints_problem{code="server-unready"} 1`)
	f.with(func() { f.refuse = func(*http.Request) int { return 0 } })
	f.until("a=a b=b,a")
}

func TestRefusedWrites(t *testing.T) {
	for status, says := range map[int]string{
		403: "rbac.yaml", 409: "who else writes", 429: "overloaded", 500: "create the EndpointSlice kubernetes-a",
	} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			f := newFakeAPI(t)
			var tries []time.Time
			f.refuse = func(r *http.Request) int {
				if r.Method != http.MethodPost || r.URL.Path != slicesPath {
					return 0
				}
				tries = append(tries, time.Now())
				return status
			}
			p := f.start(t, nil)
			answers(t, p, "/health", 503, says)
			lab.Until(t, "it tries again", func() (again bool) {
				f.with(func() { again = len(tries) > 1 })
				return again
			})
			f.with(func() {
				if pause := tries[1].Sub(tries[0]); status == 429 && pause < 2*second {
					t.Errorf("it has waited %v, and was asked for 2 s", pause)
				}
				f.refuse = func(*http.Request) int { return 0 }
			})
			answers(t, p, "/health", 200, "kubernetes-a")
		})
	}
}

func TestNoSliceWithoutTheRightToWithdrawIt(t *testing.T) {
	f := newFakeAPI(t)
	f.denied = "update"
	p := f.start(t, nil)
	answers(t, p, "/health", 503, `"server": "ready"`)
	answers(t, p, "/health", 503, "is not allowed to update endpointslices in default")
	f.with(func() { f.shows("b=b") })
}

func TestObserve(t *testing.T) {
	f := newFakeAPI(t)
	f.cfg.Mode = daemon.Observe
	before := f.writes
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { out.Close() })
	f.start(t, out)
	lab.Until(t, "it prints its slice and the default objects", func() bool {
		text, err := os.ReadFile(out.Name())
		all := regexp.MustCompile(`(?s)name: kubernetes-a\n.*headless.*kind: Endpoints\n`)
		return err == nil && all.Match(text)
	})
	f.with(func() {
		if f.writes != before {
			t.Error("it has written")
		}
	})
}

func TestCheck(t *testing.T) {
	refusing := func(at string, status int) func(*fakeAPI) {
		return func(f *fakeAPI) {
			f.refuse = func(r *http.Request) int { return map[string]int{at: status}[r.URL.Path] }
		}
	}
	for name, c := range map[string]struct {
		change func(*fakeAPI)
		says   string
	}{
		"right":        {func(*fakeAPI) {}, ""},
		"no such node": {func(f *fakeAPI) { f.cfg.Node = "x" }, "node lease"},
		"no leases":    {refusing(leasesPath, 403), "permission"},
		"no node":      {refusing("/api/v1/nodes/a", 403), "permission"},
		"no API":       {refusing(slicesPath, 503), "api"},
		"unready":      {refusing("/readyz", 500), "server-unready"},
		"probe denied": {refusing("/readyz", 401), "probe"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeAPI(t)
			c.change(f)
			before := f.writes
			st, err := Check(t.Context(), f.cfg)
			if err != nil || codesOf(st.Problems) != c.says || f.writes != before {
				t.Errorf("%+v, %v, %d writes; want %q", st, err, f.writes-before, c.says)
			}
		})
	}
}

func TestRemoveWaitsForTheAPIServers(t *testing.T) {
	f := newFakeAPI(t)
	ctx, cancel := context.WithCancel(t.Context())
	if deleted, err := Remove(ctx, f.cfg, func(string) { cancel() }); len(deleted) > 0 || !errors.Is(err, context.Canceled) {
		t.Fatalf("%v, %v", deleted, err)
	}
	back := func(string) { f.with(func() { f.reconcile("IPv4", "10.0.0.2") }) }
	for _, want := range [][]string{{"kubernetes-b"}, nil} {
		if deleted, err := Remove(t.Context(), f.cfg, back); err != nil || !slices.Equal(deleted, want) {
			t.Errorf("%v, %v, want %v", deleted, err, want)
		}
	}
	f.until("default")
}

func TestReadThatAlwaysOutlastsTheTimeoutIsWaitedFor(t *testing.T) {
	f := newFakeAPI(t)
	f.cfg.ProbeTimeout = 2 * recoveryMargin
	f.refuse = func(r *http.Request) int {
		if r.URL.Path == slicesPath+"/"+serviceName {
			time.Sleep(3 * recoveryMargin)
		}
		return 0
	}
	p := prober{cfg: f.cfg}
	defer p.close()
	target := netip.AddrPortFrom(f.at("a").address, uint16(f.cfg.Port))
	lab.Until(t, "a probe succeeds", func() bool { return p.probe(t.Context(), target).state == Ready })
}

func TestRemoveLeavesEachConsumerABackend(t *testing.T) {
	for _, reconciling := range [][]string{{"10.0.0.1", "10.0.0.2", "10.0.0.3"}, {"10.0.0.3"}} {
		t.Run(fmt.Sprint(reconciling), func(t *testing.T) {
			f := newFakeAPI(t)
			f.world = settled(t, "a", "b", "c")
			f.reconcile("IPv4", reconciling...)
			if _, err := Remove(t.Context(), f.cfg, func(string) {}); err != nil {
				t.Fatal(err)
			}
			if got := f.route("a"); !slices.Equal(got, reconciling) || len(f.slices[serviceName].Meta.Annotations) > 0 {
				t.Errorf("pods go to %v: %+v", got, f.slices)
			}
		})
	}
}

// An apiserver has put the default slice back, so the next try is five minutes away. A reload must
// neither bring that try forward nor reset the counter.
func TestReloadKeepsCounterAndTimers(t *testing.T) {
	f := newFakeAPI(t)
	p := f.start(t, nil)
	written := func() (n int) {
		_, metrics := request(p, "/metrics")
		_, value, _ := strings.Cut(metrics, metricPrefix+`writes_total{result="ok"}`)
		if _, err := fmt.Sscan(value, &n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	waitsWithHints := func(hints ...string) {
		t.Helper()
		lab.Until(t, fmt.Sprint("it waits for the next try, and serves ", hints), func() bool {
			st := p.Status()
			return slices.Equal(st.Own().Hints, hints) &&
				strings.Contains(fmt.Sprint(st.Problems), "an apiserver still reconciles")
		})
	}
	answers(t, p, "/readyz", 200, "ok")
	f.with(func() { f.reconcile("IPv4", f.at("a").address.String()) })
	waitsWithHints("a")
	before := written()

	cfg := f.cfg
	cfg.Zones = []string{"d"}
	if err := p.Reload(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	waitsWithHints("a", "d")
	f.with(func() {
		if s := f.slices[serviceName]; !s.inService() || !s.ready() {
			t.Errorf("the default slice was changed before the next try was due: %+v", s)
		}
	})
	if after := written(); before == 0 || after <= before {
		t.Errorf("%d writes are counted before the reload, and %d after it", before, after)
	}
}
