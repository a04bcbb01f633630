package etcd

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"io/fs"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
	"twok/testing/lab"
)

// TLS with client certificates whose common name is the user, and each way in
// which it goes wrong, with words that say what to do.
func TestTLS(t *testing.T) {
	lab.Long(t)
	good, stranger := lab.NewCA("good"), lab.NewCA("stranger")
	files, err := good.TLS(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	node := lab.NewNode(t, "3.7", "--bcrypt-cost", "4")
	node.TLS, node.ClientURL = files, strings.Replace(node.ClientURL, "http:", "https:", 1)
	node.Start()
	node.Serving()
	enableAuth(t, node)
	addr := endpoints(node)[0]
	with := func(cfg *tls.Config) *Register {
		return open(t, Config{Endpoints: []string{addr}, Key: "pair/1", TLS: cfg})
	}
	r := with(good.Client(good.Issue("twok")))
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("x")); err != nil {
		t.Fatal(err)
	}
	_, v, err := r.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	both := func(what string, r *Register, class error, words ...string) {
		t.Helper()
		_, _, err := r.Read(t.Context())
		refused(t, what+", read", err, class, words...)
		refused(t, what+", swap", r.CompareAndSwap(t.Context(), v, []byte("y")), class, words...)
	}
	both("a user without the role", with(good.Client(good.Issue("stranger"))), arbiter.ErrForbidden, "permission denied", "grant")
	both("a name that is no user", with(good.Client(good.Issue("nobody"))), arbiter.ErrForbidden)
	// TLS 1.3 tells a client of its certificate's end after the handshake: the
	// connection may be found broken before the alert is read.
	alert := func(what string, r *Register) {
		t.Helper()
		for end := time.Now().Add(lab.WaitTimeout); ; {
			_, _, err := r.Read(t.Context())
			err2 := r.CompareAndSwap(t.Context(), v, []byte("y"))
			if arbiter.Class(err) == arbiter.ErrForbidden && arbiter.Class(err2) == arbiter.ErrForbidden {
				refused(t, what+", read", err, arbiter.ErrForbidden, "client certificate")
				return
			}
			for _, err := range []error{err, err2} {
				if c := arbiter.Class(err); c != arbiter.ErrForbidden && c != arbiter.ErrUnavailable || time.Now().After(end) {
					t.Fatalf("%s: %v", what, err)
				}
			}
		}
	}
	alert("no client certificate", with(good.Client()))
	alert("an expired client certificate", with(good.Client(good.Issue("twok", lab.ValidFor(-time.Hour)))))
	alert("a stranger's client certificate", with(good.Client(stranger.Issue("twok"))))
	both("another authority", with(stranger.Client()), arbiter.ErrMisconfigured, "CA file")
	var roots atomic.Pointer[x509.CertPool]
	late := good.Client(good.Issue("twok"))
	trusted := late.RootCAs
	late.RootCAs = trusted.Clone() // TLS has its own, which do not count
	roots.Store(stranger.Pool())
	asked := open(t, Config{Endpoints: []string{addr}, Key: "pair/1", TLS: late, Roots: roots.Load})
	both("authorities that are asked for", asked, arbiter.ErrMisconfigured, "CA file")
	roots.Store(trusted) // F12: a changed file
	if value, _, err := asked.Read(t.Context()); err != nil || string(value) != "x" {
		t.Errorf("with the authorities changed: %q, %v", value, err)
	}
	both("no TLS", open(t, Config{Endpoints: []string{addr}, Key: "k"}), arbiter.ErrUnavailable, "TLS")
	if value, now, err := r.Read(t.Context()); err != nil || string(value) != "x" || now != v {
		t.Errorf("at the end: %q %v", value, err)
	}

	hs := httptest.NewUnstartedServer(http.NotFoundHandler())
	hs.TLS = &tls.Config{Certificates: []tls.Certificate{good.Issue("server", lab.ValidFor(-time.Hour)).Certificate}}
	hs.EnableHTTP2 = true
	hs.Config.ErrorLog = log.New(io.Discard, "", 0)
	hs.StartTLS()
	defer hs.Close()
	addr = hs.Listener.Addr().String()
	both("an expired server certificate", with(good.Client()), arbiter.ErrMisconfigured, "renew")
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	addr = web.Listener.Addr().String()
	both("TLS to a server without", with(good.Client()), arbiter.ErrMisconfigured, "does not use TLS")
	both("a web server", with(nil), arbiter.ErrMisconfigured, "HTTP/1")
}

// Logins: wrong ones, one that a restart of etcd made invalid, a password that
// is changed in the middle, a role that is taken away.
func TestLogin(t *testing.T) {
	lab.Long(t)
	node := start(t, "3.7", 1)[0]
	secret := "twok"
	cfg := Config{Endpoints: endpoints(node), Key: "pair/1", Login: func() (string, string, error) {
		if secret == "" {
			return "", "", &fs.PathError{Op: "open", Path: "secret", Err: fs.ErrNotExist}
		}
		return "twok", secret, nil
	}}
	r := open(t, cfg)
	// etcd asks nobody yet: a login is not needed and does no harm.
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("1")); err != nil {
		t.Fatal(err)
	}
	enableAuth(t, node)
	swap := func(what string, r *Register) {
		t.Helper()
		value, v, err := r.Read(t.Context())
		if err == nil {
			err = r.CompareAndSwap(t.Context(), v, append(value, '1'))
		}
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	swap("after etcd began to ask", r)
	both := func(what string, r *Register, class error, words ...string) {
		t.Helper()
		_, _, err := r.Read(t.Context())
		refused(t, what+", read", err, class, words...)
		refused(t, what+", swap", r.CompareAndSwap(t.Context(), arbiter.Absent, nil), class, words...)
	}
	without := cfg
	without.Login = nil
	both("no user", open(t, without), arbiter.ErrForbidden, "TWOK_ARBITER_USER")
	without.Login = loginAs("twok", "wrong")
	both("a wrong password", open(t, without), arbiter.ErrForbidden, "password")
	without.Login = loginAs("nobody", "nobody")
	both("no such user", open(t, without), arbiter.ErrForbidden, "password")

	node.Kill()
	node.Start()
	lab.Until(t, "etcd serves again, and asks who is there", func() bool {
		_, _, err := open(t, without).Read(t.Context())
		return arbiter.Class(err) == arbiter.ErrForbidden
	})
	swap("after a restart, which forgets logins", r)

	root := clientAs(t, "root", "root", node)
	must[*clientv3.AuthUserChangePasswordResponse](t)(root.UserChangePassword(t.Context(), "twok", "new"))
	both("the password was changed", r, arbiter.ErrForbidden, "password")
	secret = "new"
	swap("with the new password", r)
	must[*clientv3.AuthUserRevokeRoleResponse](t)(root.UserRevokeRole(t.Context(), "twok", "arbiter"))
	both("the role was taken away", r, arbiter.ErrForbidden, "permission denied")
	must[*clientv3.AuthUserGrantRoleResponse](t)(root.UserGrantRole(t.Context(), "twok", "arbiter"))
	swap("the role is back", r)

	secret = ""
	fresh := open(t, cfg)
	_, _, err := fresh.Read(t.Context())
	refused(t, "no password file", err, arbiter.ErrMisconfigured, "secret")
	if !errors.Is(err, fs.ErrNotExist) || strings.Contains(err.Error(), "new") {
		t.Errorf("%v", err)
	}
}
