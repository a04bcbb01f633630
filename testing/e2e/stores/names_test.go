package stores

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	byurl "twok/internal/pair/stores"
	"twok/testing/lab"
)

// place is a store on 127.0.0.1. url is its record's URL if the store has this host name.
type place struct {
	port string
	url  func(t *testing.T, host string) string
}

func placeOf(addr, url string) place {
	_, port, _ := strings.Cut(addr, ":")
	return place{port, func(_ *testing.T, host string) string { return strings.Replace(url, "127.0.0.1", host, 1) }}
}

func (p place) open(t *testing.T, host string) arbiter.Register {
	t.Helper()
	r, err := byurl.Open(p.url(t, host), nil)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// awsEnv gives this process the store's keys, and nothing of the machine's AWS chain.
func awsEnv(t *testing.T, s *lab.Store) {
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for _, kv := range append(s.Env, "AWS_CONFIG_FILE="+os.DevNull, "AWS_SHARED_CREDENTIALS_FILE="+os.DevNull) {
		name, value, _ := strings.Cut(kv, "=")
		t.Setenv(name, value)
	}
}

func httpPlace(t *testing.T) place {
	s, err := httpcas.NewServer(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	hs := httptest.NewServer(s)
	t.Cleanup(func() {
		hs.Close()
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return placeOf(hs.Listener.Addr().String(), hs.URL+"/pair")
}

// apiserverAt is a handler in place of an apiserver.
func apiserverAt(t *testing.T, h http.HandlerFunc) place {
	hs := httptest.NewServer(h)
	t.Cleanup(hs.Close)
	p := placeOf(hs.Listener.Addr().String(), hs.URL)
	return place{p.port, func(t *testing.T, host string) string {
		file := filepath.Join(t.TempDir(), "kubeconfig")
		config := "{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c}}], " +
			"clusters: [{name: c, cluster: {server: '" + p.url(t, host) + "'}}]}"
		if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("KUBECONFIG", file)
		return "configmap://ns/pair"
	}}
}

// holdsX answers every request with a ConfigMap whose record is "x".
func holdsX(w http.ResponseWriter, _ *http.Request) {
	io.WriteString(w, `{"apiVersion":"v1","kind":"ConfigMap","data":{"record":"x"},`+
		`"metadata":{"namespace":"ns","name":"pair","uid":"u","resourceVersion":"7"}}`)
}

// eachKind runs f with a store of each kind.
func eachKind(t *testing.T, f func(*testing.T, place)) {
	t.Run("http", func(t *testing.T) { f(t, httpPlace(t)) })
	t.Run("configmap", func(t *testing.T) { f(t, apiserverAt(t, holdsX)) })
	for _, kind := range lab.StoreKinds {
		t.Run(kind, func(t *testing.T) {
			s := lab.RunStore(t, kind)
			awsEnv(t, s)
			f(t, placeOf(s.Addr, s.URL))
		})
	}
}

// claim reads and swaps, as a claim does.
func claim(t *testing.T, what string, r arbiter.Register) {
	t.Helper()
	_, v, err := r.Read(t.Context())
	if err == nil {
		err = r.CompareAndSwap(t.Context(), v, []byte("x"))
	}
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// shortRead is a read that is expected to run into its deadline.
func shortRead(t *testing.T, r arbiter.Register) error {
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	_, _, err := r.Read(ctx)
	return err
}

// mute listens at an address, and never accepts. With full, its queue is full too, so that Linux
// does not answer an attempt to connect.
func mute(t *testing.T, address string, full bool) {
	at, backlog := netip.MustParseAddrPort(address), 64
	if full {
		backlog = 0
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())}), unix.Listen(fd, backlog)); err != nil {
		t.Fatal(err)
	}
	if full {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
	}
}

// No store needs a name server for a claim, or more than one of its addresses.
func TestNames(t *testing.T) {
	eachKind(t, func(t *testing.T, p place) {
		t.Run("the name server is lost", func(t *testing.T) {
			name := lab.NewName(t, "127.0.0.1")
			r := p.open(t, name.Host)
			claim(t, "before", r)
			name.SetAddresses()
			claim(t, "the name server that is left does not know the name", r)
			name.Hold()
			claim(t, "no name server answers", r)
			claim(t, "another register, as a probe opens it", p.open(t, name.Host))
		})
		t.Run("the first lookup outlives its call", func(t *testing.T) {
			name := lab.NewName(t, "127.0.0.1")
			r := p.open(t, name.Host)
			name.Hold()
			lab.Until(t, "a call has got as far as the lookup", func() bool {
				err := shortRead(t, r)
				if arbiter.Class(err) != arbiter.ErrUnavailable || !errors.Is(err, context.DeadlineExceeded) {
					t.Fatalf("without addresses: %v", err)
				}
				return strings.Contains(err.Error(), "no name server has answered for "+name.Host)
			})
			name.Release()
			lab.Until(t, "the lookup is answered", func() bool { return name.Answered() >= 2 })
			name.Hold()
			claim(t, "the next call", r)
		})
		t.Run("addresses that refuse or drop connections", func(t *testing.T) {
			for _, lost := range []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"} {
				mute(t, lost+":"+p.port, true)
			}
			claim(t, "the first call", p.open(t, lab.NewName(t, "127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.5", "127.0.0.1").Host))
		})
		t.Run("an address that connects and is silent", func(t *testing.T) {
			mute(t, "127.0.0.6:"+p.port, false)
			r := p.open(t, lab.NewName(t, "127.0.0.6", "127.0.0.1").Host)
			for try := 0; shortRead(t, r) != nil; try++ {
				if try == 20 {
					t.Fatal("every call goes to the silent address")
				}
			}
			claim(t, "afterwards", r)
		})
		t.Run("the name moves", func(t *testing.T) {
			name := lab.NewName(t, "127.0.0.1")
			r := p.open(t, name.Host)
			claim(t, "before", r)
			name.SetAddresses("127.0.0.7")
			lab.Until(t, "the old address is not used any more", func() bool {
				_, _, err := r.Read(t.Context())
				return arbiter.Class(err) == arbiter.ErrUnavailable && strings.Contains(err.Error(), "127.0.0.7")
			})
		})
	})
}

// The second endpoint of an etcd is needed only when the first one is lost, and the name server
// may be lost with it.
func TestNameOfASpareEndpoint(t *testing.T) {
	s := lab.RunStore(t, "etcd")
	_, port, _ := strings.Cut(s.Addr, ":")
	first, spare := lab.NewName(t, "127.0.0.1"), lab.NewName(t, "127.0.0.1")
	r, err := byurl.Open(fmt.Sprintf("etcd://%s:%s,%s:%[2]s/pair", first.Host, port, spare.Host), nil)
	if err != nil {
		t.Fatal(err)
	}
	claim(t, "at the first endpoint", r)
	lab.Until(t, "the spare endpoint is looked up", func() bool { return spare.Answered() >= 2 })
	spare.Hold()
	first.SetAddresses("127.0.0.7")
	claim(t, "at the spare endpoint", r)
}

const inNamespaces = "TWOK_TEST_RESOLV_CONF"

// The first name server of a real resolv.conf is dead, and a process is new, as that of a command
// always is. Its first call succeeds. The test runs itself again in namespaces of its own.
func TestFirstNameServerIsDead(t *testing.T) {
	lab.Long(t)
	conf := os.Getenv(inNamespaces)
	if conf == "" {
		conf = filepath.Join(t.TempDir(), "resolv.conf")
		_, etcdErr := lab.Etcd(t.Context(), lab.Minors[len(lab.Minors)-1], os.Stderr)
		_, s3Err := lab.Versitygw(t.Context(), os.Stderr) // they cannot be fetched from inside
		if err := errors.Join(etcdErr, s3Err, os.WriteFile(conf, []byte("nameserver 127.0.0.2\nnameserver 127.0.0.3\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), inNamespaces+"="+conf)
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS, Cloneflags: unix.CLONE_NEWNET}
		if os.Getuid() != 0 {
			cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWUSER
			cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
			cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
		}
		out, err := cmd.CombinedOutput()
		if t.Logf("%s", out); err != nil {
			t.Fatal(err)
		}
		return
	}
	if err := errors.Join(loopbackUp(), unix.Mount(conf, "/etc/resolv.conf", "", unix.MS_BIND, "")); err != nil {
		t.Fatal(err)
	}
	for address, lives := range map[string]bool{"127.0.0.2:53": false, "127.0.0.3:53": true} {
		server, err := net.ListenPacket("udp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		if lives {
			go lab.ServeNames(server)
		}
	}
	eachKind(t, func(t *testing.T, p place) {
		began := time.Now()
		claim(t, "the first call", p.open(t, lab.AddName(t, "127.0.0.1").Host))
		t.Logf("read and swap took %v", time.Since(began).Round(time.Millisecond))
	})
}

func loopbackUp() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	lo, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	lo.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, lo)
}
