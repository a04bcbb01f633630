package httpcas

import (
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/testing/lab"
)

// webFixture is a key of its own on a web server.
func webFixture(s *lab.WebServer, key string) arbitertest.Fixture {
	via := func(addr, password string) (arbiter.Register, error) {
		return New(Config{URL: "http://" + addr + "/" + key, Timeout: lab.WaitTimeout, Authorization: func() (string, error) { return Basic(lab.WebUser, password), nil }})
	}
	return arbitertest.Fixture{
		Addr:      s.Addr,
		Open:      func() (arbiter.Register, error) { return via(s.Addr, lab.WebPassword) },
		OpenVia:   func(addr string) (arbiter.Register, error) { return via(addr, lab.WebPassword) },
		Forbidden: func() (arbiter.Register, error) { return via(s.Addr, "wrong") },
		Put: func(data []byte) error { // as an administrator's editor does
			tmp := filepath.Join(s.Values, key+"~")
			if err := os.WriteFile(tmp, data, 0o600); err != nil {
				return err
			}
			return os.Rename(tmp, filepath.Join(s.Values, key))
		},
	}
}

// The whole suite on a real lighttpd with the shipped configuration.
func TestConformanceOfLighttpd(t *testing.T) {
	s := lab.StartLighttpd(t, nil, nil)
	n := 0
	open := func() (arbitertest.Fixture, error) {
		n++
		return webFixture(s, fmt.Sprintf("suite-%d", n)), nil
	}
	for _, c := range arbitertest.Cases() {
		t.Run(c.Name, func(t *testing.T) {
			err := c.Run(open)
			for i := 0; err != nil && i < lab.LighttpdCollisions; i++ {
				t.Logf("repeated, because two ETags may have collided: %v", err)
				err = c.Run(open)
			}
			if err != nil {
				t.Fatalf("%s: %v", c.Asserts, err)
			}
		})
	}
}

// lighttpd killed under a storm of writers loses no acknowledged swap, and applies nothing that was
// refused; a swap in flight is unknown. (What a power cut undoes is another matter: it does not
// fsync.) After a collision of ETags, the storm starts again with an empty value.
func TestLighttpdKilledUnderStorm(t *testing.T) {
	s := lab.StartLighttpd(t, nil, nil)
	client := func() arbiter.Register {
		r, err := webFixture(s, "pair").Open()
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	var clients []arbiter.Register
	for range 6 {
		clients = append(clients, client())
	}
	check := client()
	var storm arbitertest.Storm
	round := 0
	collisions := 0
	for ; round < 5 || storm.Doubt() == 0; round++ { // until a swap was in flight at a kill
		err := storm.RunAndKill(lab.Context(t), clients, 40+rand.Intn(80), s.Kill)
		hasTwoWinners := err != nil && strings.Contains(err.Error(), "was acknowledged to")
		if hasTwoWinners && collisions < lab.LighttpdCollisions {
			t.Logf("round %d, taken as a collision of ETags: %v", round, err)
			collisions++
			storm = arbitertest.Storm{}
			err = webFixture(s, "pair").Put(nil)
		}
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if err := s.Start(lab.Context(t)); err != nil {
			t.Fatal(err)
		}
		value, _, err := check.Read(t.Context())
		if err == nil {
			err = storm.Check(value)
		}
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
	t.Logf("%d acknowledged swaps, %d unknown, %d kills", storm.Acked(), storm.Doubt(), round)
}

// What the shipped configuration adds to a store: TLS, an account, nothing is deleted
// and nothing is written without a condition.
func TestLighttpdAsShipped(t *testing.T) {
	cert := lab.NewCA("lighttpd")
	s := lab.StartLighttpd(t, &cert, nil)
	url := "https://" + s.Addr + "/pair"
	secure := cert.Client()
	with := func(password string) *Register {
		r, err := New(Config{URL: url, TLS: secure, Authorization: func() (string, error) { return Basic("twok", password), nil }})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	r := with("right")
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("one")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := with("wrong").Read(t.Context()); arbiter.Class(err) != arbiter.ErrForbidden {
		t.Errorf("a wrong password: %v", err)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}}
	for _, method := range []string{http.MethodPut, http.MethodDelete, "MOVE", "COPY", "PROPPATCH", "MKCOL", "LOCK", http.MethodPost} {
		var body io.Reader
		if method == http.MethodPut {
			body = strings.NewReader("two")
		}
		req, err := http.NewRequestWithContext(t.Context(), method, url, body)
		if err != nil {
			t.Fatal(err)
		}
		req.SetBasicAuth("twok", "right")
		req.Header.Set("Destination", url+"2")
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusForbidden {
			t.Errorf("%s without a condition: %s", method, resp.Status)
		}
	}
	if got, _, err := r.Read(t.Context()); err != nil || string(got) != "one" {
		t.Errorf("after all that: %q, %v", got, err)
	}
}

// Without a type for every name lighttpd sends no ETag: the register says so, and
// what to set.
func TestLighttpdWithoutETags(t *testing.T) {
	s := lab.StartLighttpd(t, nil, func(config string) string {
		return strings.Replace(config, "mimetype.assign = ", "# mimetype.assign = ", 1)
	})
	r, err := webFixture(s, "pair").Open()
	if err != nil {
		t.Fatal(err)
	}
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("one")); err != nil {
		t.Fatal(err)
	}
	_, v, err := r.Read(t.Context())
	if arbiter.Class(err) != arbiter.ErrMisconfigured || v.Exists() ||
		!strings.Contains(err.Error(), "0 ETags; the store must send one strong ETag (for lighttpd: set mimetype.assign and etag.use-*)") {
		t.Errorf("%+v, %v", v, err)
	}
}

// nginx with its dav module answers 204 to a PUT whose condition does not hold: the
// suite refuses it, by the cases that are about conditions.
func TestNginxIsRefused(t *testing.T) {
	s := lab.StartNginx(t)
	n := 0
	arbitertest.Reject(t, []string{
		"create and read", "stale version", "versions that match nothing", "ABA", "one creator of many", "one winner of many",
		"no lost update in a storm", "empty is not absent", "white space and garbage",
	}, []string{ // What has nothing to do with conditions works: it is a server, not a ruin.
		"absent", "values byte for byte", "read your write from a second client", "deadline",
	}, func(c arbitertest.Case) error {
		return c.Run(func() (arbitertest.Fixture, error) {
			n++
			f := webFixture(s, fmt.Sprintf("suite-%d", n))
			f.Cannot = map[arbitertest.Ability]string{arbitertest.CanForbid: "it has no account"}
			return f, nil
		})
	})
}
