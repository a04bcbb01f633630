package lab

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// StoreKinds are the third-party stores that StartStore knows. It also accepts "http", which is
// twok's own arbiter, and "s3rver", which is faulty: it ignores conditions. The emulators "azurite"
// and "fake-gcs-server" start without a bucket or a URL, and keep their data in memory.
var StoreKinds = []string{"s3", "etcd"}

// Store is a real arbiter store on loopback: versitygw, s3rver, an etcd of one member, or twok's
// own. It may be killed and started again on its data.
type Store struct {
	server

	// URL of the record "pair", for --arbiter.
	URL string
	// Env is the environment that a client needs ("NAME=value").
	Env []string
	// Addr is the store's host and port. Bucket, Key and Secret are those of an S3 store.
	Addr, Bucket, Key, Secret string
}

// RunStore is StartStore for a test, with the data in a directory of the test. It leaves a test
// that needs an S3 server to make test-full.
func RunStore(t testing.TB, kind string, flags ...string) *Store {
	t.Helper()
	if strings.HasPrefix(kind, "s3") {
		Long(t)
	}
	s, err := StartStore(Context(t), kind, t.TempDir(), os.Stderr, flags...)
	if err != nil {
		t.Fatal(err)
	}
	s.closeWithTest(t)
	return s
}

// StartStore starts a store with its data in dir, which is created if needed. Missing tools are
// built, with progress on log.
func StartStore(ctx context.Context, kind, dir string, log io.Writer, flags ...string) (*Store, error) {
	return StartStoreAt(ctx, kind, dir, log, nil, flags...)
}

// StartStoreAt is StartStore in the place's ArbiterSite; nil: on loopback.
func StartStoreAt(ctx context.Context, kind, dir string, log io.Writer, place *Place, flags ...string) (*Store, error) {
	fail := func(err error) (*Store, error) {
		return nil, fmt.Errorf("start the %s store in %s: %w", kind, dir, err)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return fail(err)
	}
	ports, err := Ports(2)
	if err != nil {
		return fail(err)
	}
	host := place.Host(ArbiterSite)
	s := &Store{Addr: address(host, ports[0]), server: server{what: "the " + kind + " store", Log: filepath.Join(dir, "store.log")}}
	data, scheme := filepath.Join(dir, "store"), "http"
	s.readyURL, s.needsOK = "/health", true
	switch kind {
	case "http":
		bin, err := BuildProgram("cmd/twok")
		if err != nil {
			return fail(err)
		}
		s.argv = append(OpenArbiter(bin, s.Addr, data), flags...)
		s.URL, s.readyURL = "http://"+s.Addr+"/pair", "/healthz"
	case "s3":
		bin, err := Versitygw(ctx, log)
		if err != nil {
			return fail(err)
		}
		if slices.Contains(flags, "--cert") {
			scheme = "https"
		}
		s.Key, s.Secret = "twok", "a secret of the lab"
		s.argv = slices.Concat([]string{bin, "--port", s.Addr, "--quiet", "--health", "/health"}, flags, []string{"posix", data})
		s.env = []string{"ROOT_ACCESS_KEY=" + s.Key, "ROOT_SECRET_KEY=" + s.Secret}
	case "s3rver":
		script, err := S3rver(ctx, log)
		if err != nil {
			return fail(err)
		}
		s.Key, s.Secret, s.needsOK = "S3RVER", "S3RVER", false
		s.argv = append([]string{"node", "--no-deprecation", script, "-d", data, "-a", host, "-p", strconv.Itoa(ports[0]),
			"--silent", "--configure-bucket", "arbiter"}, flags...)
	case "azurite":
		script, err := Azurite(ctx, log)
		if err != nil {
			return fail(err)
		}
		s.argv = []string{"node", script, "--blobHost", host, "--blobPort", strconv.Itoa(ports[0]),
			"--inMemoryPersistence", "--disableTelemetry", "--silent"}
		s.env, s.needsOK = []string{"AZURITE_ACCOUNTS=" + AzureAccount + ":" + AzureKey}, false
	case "fake-gcs-server":
		bin, err := FakeGCSServer(ctx, log)
		if err != nil {
			return fail(err)
		}
		s.argv = []string{bin, "-scheme", "http", "-host", host, "-port", strconv.Itoa(ports[0]),
			"-backend", "memory", "-data", data, "-log-level", "error"}
		s.readyURL = "/_internal/healthcheck"
	case "etcd":
		b, err := Etcd(ctx, Minors[len(Minors)-1], log)
		if err != nil {
			return fail(err)
		}
		s.argv = Member{
			Program: b.Etcd, Name: "arbiter", DataDir: data, ClientURL: "http://" + s.Addr, PeerURL: "http://" + address("127.0.0.1", ports[1]), Flags: flags,
		}.Command()
		s.URL = "etcd://" + s.Addr + "/pair"
	default:
		return fail(fmt.Errorf("no such store; choose one of %s", strings.Join(StoreKinds, ", ")))
	}
	if s.Key != "" {
		s.Bucket = "arbiter"
		s.Env = []string{"AWS_ACCESS_KEY_ID=" + s.Key, "AWS_SECRET_ACCESS_KEY=" + s.Secret, "AWS_EC2_METADATA_DISABLED=true"}
		s.URL = "s3://" + s.Bucket + "/pair?" + url.Values{"endpoint": {scheme + "://" + s.Addr}, "path-style": {"true"}}.Encode()
	}
	if err := os.MkdirAll(filepath.Join(data, s.Bucket), 0o700); err != nil { // a directory is a bucket
		return fail(err)
	}
	s.readyURL = scheme + "://" + s.Addr + s.readyURL
	if err := s.launch(ctx, place); err != nil {
		return nil, err
	}
	return s, nil
}

func address(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// OpenArbiter is the command of an arbiter for anonymous clients, in any namespace. It uses the
// variable, because the released program does not know the flag.
func OpenArbiter(twok, addr, dir string) []string {
	return []string{"/usr/bin/env", "TWOK_SERVE_INSECURE=true", twok, "arbiter", "serve",
		"--listen", addr, "--dir", dir}
}

// Setenv gives this process a store's Env, because the libraries of some stores read it there.
func Setenv(env []string) error {
	for _, kv := range env {
		name, value, _ := strings.Cut(kv, "=")
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return nil
}
