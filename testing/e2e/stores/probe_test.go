package stores

import (
	"errors"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/arbiter/etcd"
	"twok/arbiter/httpcas"
	"twok/arbiter/s3"
	"twok/internal/pair/probe"
	"twok/testing/lab"
)

// opener returns a client of a key of one store.
type opener func(key string) (arbiter.Register, error)

// stores are the real ones: what starts each, and what the probe says of it.
var stores = []struct {
	name  string
	start func(t *testing.T) opener
	fault probe.Fault // "" passes
	class error       // of an error that leaves the result open, with words
	words string
}{
	{name: "twok arbiter serve", start: embedded},
	{name: "lighttpd", start: func(t *testing.T) opener { return web(lab.StartLighttpd(t, nil, nil)) },
		fault: probe.Unsafe, words: "use twok arbiter serve"},
	{name: "versitygw", start: versitygw},
	{name: "etcd", start: etcdStore},
	{name: "nginx", start: func(t *testing.T) opener { return web(lab.StartNginx(t)) },
		fault: probe.IgnoresVersion, words: "ignores If-Match"},
	{name: "s3rver", start: s3rver, fault: probe.IgnoresVersion, words: "ignores If-Match"},
	{name: "lighttpd of four processes", start: func(t *testing.T) opener {
		return web(lab.StartLighttpd(t, nil, edit(t, "server.max-worker = 0", "server.max-worker = 4")))
	}, fault: probe.TwoWinners, words: "checks the condition and writes in two steps"},
	{name: "lighttpd without ETags", start: func(t *testing.T) opener {
		return web(lab.StartLighttpd(t, nil, edit(t, "mimetype.assign = ", "# mimetype.assign = ")))
	}, class: arbiter.ErrMisconfigured, words: "one strong ETag"},
}

// Each real store gets the expected result (with -short only the first), on a scratch key that does
// not exist yet and on one that does.
func TestProbeResults(t *testing.T) {
	for _, s := range stores {
		t.Run(s.name, func(t *testing.T) {
			if s.name != stores[0].name {
				lab.Long(t)
			}
			open := s.start(t)
			for i := range 2 {
				rep, err := try(t, open, "pair.probe.1", s.fault == probe.TwoWinners)
				switch {
				case s.class != nil:
					if !errors.Is(err, s.class) || rep.Problem != nil || !strings.Contains(err.Error(), s.words) {
						t.Errorf("probe %d: %v, %v", i+1, rep.Problem, err)
					}
				case err != nil:
					t.Errorf("probe %d: %v", i+1, err)
				case s.fault == "" && rep.Problem != nil:
					t.Errorf("probe %d: a right store is refused: %v", i+1, rep.Problem)
				case s.fault != "" && (rep.Problem == nil || rep.Problem.Fault != s.fault || !strings.Contains(rep.Problem.Remedy, s.words)):
					t.Errorf("probe %d: %v; want %s: %s", i+1, rep.Problem, s.fault, s.words)
				}
				t.Logf("%v: %v; read %v, swap %v", rep.Took.Round(time.Millisecond), rep.Problem, rep.Read, rep.Swap)
			}
			if s.fault != "" || s.class != nil {
				return
			}
			// The record itself was not touched.
			r, err := open("pair")
			if err != nil {
				t.Fatal(err)
			}
			if b, v, err := r.Read(t.Context()); err != nil || v.Exists() {
				t.Errorf("the record's own key: %q, %v", b, err)
			}
			closeRegister(t, r)
		})
	}
}

// try probes; again and again if what is looked for shows only by chance.
func try(t *testing.T, open opener, key string, chance bool) (rep probe.Report, err error) {
	for end := time.Now().Add(lab.WaitTimeout); time.Now().Before(end); {
		rep, err = probe.Run(t.Context(), probe.Config{Open: func() (arbiter.Register, error) { return open(key) },
			RunID: arbiter.NewNonce(), Consistent: chance})
		if !chance || err != nil || rep.Problem != nil {
			break
		}
	}
	return rep, err
}

func closeRegister(t *testing.T, r arbiter.Register) {
	t.Helper()
	if c, ok := r.(interface{ Close() error }); ok {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}
}

func edit(t *testing.T, old, now string) func(string) string {
	return func(config string) string {
		if strings.Count(config, old) != 1 {
			t.Fatalf("the configuration has %q %d times", old, strings.Count(config, old))
		}
		return strings.Replace(config, old, now, 1)
	}
}

func web(s *lab.WebServer) opener {
	return func(key string) (arbiter.Register, error) {
		return httpcas.New(httpcas.Config{URL: "http://" + s.Addr + "/" + key, Timeout: lab.WaitTimeout, Authorization: func() (string, error) {
			return httpcas.Basic(lab.WebUser, lab.WebPassword), nil
		}})
	}
}

func embedded(t *testing.T) opener {
	s := lab.RunStore(t, "http")
	return func(key string) (arbiter.Register, error) {
		return httpcas.New(httpcas.Config{URL: "http://" + s.Addr + "/" + key, Timeout: lab.WaitTimeout})
	}
}

func etcdStore(t *testing.T) opener {
	s := lab.RunStore(t, "etcd")
	return func(key string) (arbiter.Register, error) {
		return etcd.New(etcd.Config{Endpoints: []string{s.Addr}, Key: key, Timeout: lab.WaitTimeout})
	}
}

func versitygw(t *testing.T) opener { return bucket(t, "s3") }
func s3rver(t *testing.T) opener    { return bucket(t, "s3rver") }

func bucket(t *testing.T, kind string) opener {
	s := lab.RunStore(t, kind)
	for _, kv := range s.Env {
		name, value, _ := strings.Cut(kv, "=")
		t.Setenv(name, value)
	}
	return func(key string) (arbiter.Register, error) {
		return s3.New(s3.Config{Bucket: s.Bucket, Key: key, Endpoint: "http://" + s.Addr, PathStyle: true, Region: "us-east-1", Timeout: lab.WaitTimeout})
	}
}
