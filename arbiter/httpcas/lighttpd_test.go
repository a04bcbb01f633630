package httpcas

import (
	"fmt"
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

// lighttpd keeps the contract nearly always, so it is recognized by its name.
func TestLighttpdIsUnsafe(t *testing.T) {
	r, err := webFixture(lab.StartLighttpd(t, nil, nil), "pair").Open()
	if err != nil {
		t.Fatal(err)
	}
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("one")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := r.Read(t.Context()); err != nil {
		t.Fatal(err)
	}
	if advice, err := r.(arbiter.Adviser).Advice(t.Context()); err != nil || len(advice) != 1 || !advice[0].Unsafe {
		t.Errorf("%+v, %v", advice, err)
	}
}

// Without a type for every name lighttpd sends no ETag: the register says so.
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
		!strings.Contains(err.Error(), "0 ETags; the store must send one strong ETag") {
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
