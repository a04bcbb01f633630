package s3

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/testing/lab"
)

func TestCutAtEveryByte(t *testing.T) {
	g := startGateway(t)
	seen, err := arbitertest.Sweep(g.fixture("pair"), 17)
	if err != nil {
		t.Error(err)
	}
	t.Logf("%v", seen)
}

// A server killed under a storm of writers loses no acknowledged swap, and
// applies nothing that was refused.
func TestKillUnderStorm(t *testing.T) {
	g := startGateway(t)
	var clients []arbiter.Register
	for range 6 {
		clients = append(clients, open(t, g.config(g.Addr, "pair")))
	}
	check := open(t, g.config(g.Addr, "pair"))
	var storm arbitertest.Storm
	for round := range 4 {
		if err := storm.RunAndKill(lab.Context(t), clients, 40, g.Kill); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if err := g.Start(lab.Context(t)); err != nil {
			t.Fatal(err)
		}
		value, _, err := check.Read(t.Context())
		if err == nil {
			err = storm.Check(value)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d acknowledged swaps, %d unknown, 4 kills", storm.Acked(), storm.Doubt())
}

// A secret that the chain renews is used at the next call, also under the same key ID.
func TestSecretIsRenewed(t *testing.T) {
	g := startGateway(t)
	now := g.Secret
	cfg := g.config(g.Addr, "pair")
	cfg.credentials = aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
		return aws.Credentials{AccessKeyID: g.Key, SecretAccessKey: now, CanExpire: true, Expires: time.Now()}, nil
	})
	r := open(t, cfg)
	for i, c := range []struct {
		secret string
		want   error
	}{{g.Secret, nil}, {"revoked", arbiter.ErrForbidden}, {g.Secret, nil}, {"revoked", arbiter.ErrForbidden}} {
		now = c.secret
		_, v, err := r.Read(t.Context())
		if arbiter.Class(err) != c.want {
			t.Errorf("read %d: %v", i, err)
		}
		if err := r.CompareAndSwap(t.Context(), v, []byte("x")); arbiter.Class(err) != c.want {
			t.Errorf("swap %d: %v", i, err)
		}
	}
}

// What an administrator gets wrong, on a real server, and what the words say.
func TestConfiguredWrong(t *testing.T) {
	g := startGateway(t)
	ok := g.config(g.Addr, "pair")
	r := open(t, ok)
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("x")); err != nil {
		t.Fatal(err)
	}
	_, v, err := r.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name   string
		change func(*Config)
		class  error
		words  []string
	}{
		{"no such bucket", func(c *Config) { c.Bucket = "none" }, arbiter.ErrMisconfigured, []string{"NoSuchBucket", "create the bucket"}},
		{"wrong region", func(c *Config) { c.Region = "eu-central-1" }, arbiter.ErrMisconfigured, []string{"AuthorizationHeaderMalformed", "us-east-1", "region"}},
		{"wrong key", func(c *Config) { c.credentials = keys("nobody", g.Secret) }, arbiter.ErrForbidden, []string{"InvalidAccessKeyId", "access key"}},
		{"wrong secret", func(c *Config) { c.credentials = keys(g.Key, "wrong") }, arbiter.ErrForbidden, []string{"SignatureDoesNotMatch", "secret"}},
	} {
		cfg := ok
		c.change(&cfg)
		bad := open(t, cfg)
		_, _, rerr := bad.Read(t.Context())
		for what, err := range map[string]error{
			"read": rerr, "swap": bad.CompareAndSwap(t.Context(), v, []byte("y")), "create": bad.CompareAndSwap(t.Context(), arbiter.Absent, []byte("y")),
		} {
			if arbiter.Class(err) != c.class {
				t.Errorf("%s, %s: %v, want %v", c.name, what, err, c.class)
				continue
			}
			for _, w := range c.words {
				if !strings.Contains(err.Error(), w) {
					t.Errorf("%s, %s: %v does not say %q", c.name, what, err, w)
				}
			}
		}
	}
	if value, now, err := r.Read(t.Context()); err != nil || string(value) != "x" || now != v {
		t.Errorf("at the end: %q %v", value, err)
	}
	// A clock that is wrong by an hour.
	o := r.client.Options()
	o.HTTPSignerV4, o.AuthSchemes = late{o.HTTPSignerV4}, nil
	skewed := *r
	skewed.client = awss3.New(o)
	_, _, err = skewed.Read(t.Context())
	for what, err := range map[string]error{"read": err, "swap": skewed.CompareAndSwap(t.Context(), v, []byte("y"))} {
		if arbiter.Class(err) != arbiter.ErrMisconfigured || !strings.Contains(err.Error(), "RequestTimeTooSkewed") || !strings.Contains(err.Error(), "clock") {
			t.Errorf("a wrong clock, %s: %v", what, err)
		}
	}
}

// late signs as a machine does whose clock is an hour behind.
type late struct{ awss3.HTTPSignerV4 }

func (l late) SignHTTP(ctx context.Context, c aws.Credentials, r *http.Request, hash, service, region string, at time.Time, opts ...func(*v4.SignerOptions)) error {
	return l.HTTPSignerV4.SignHTTP(ctx, c, r, hash, service, region, at.Add(-time.Hour), opts...)
}

// Over TLS the SDK would frame the body and append a checksum; the stored bytes
// are the record's. The authority comes from AWS_CA_BUNDLE.
func TestTLS(t *testing.T) {
	cert, key := lab.NewCA("store").Files(t)
	t.Setenv("AWS_CA_BUNDLE", cert)
	g := startGateway(t, "--cert", cert, "--key", key)
	secure := func(g gateway) *Register {
		cfg := g.config(g.Addr, "pair")
		cfg.Endpoint = "https://" + g.Addr
		return open(t, cfg)
	}
	r := secure(g)
	prev := arbiter.Absent
	for _, value := range []string{"{}", "0\r\n\r\n", strings.Repeat("x", 5000), ""} {
		if err := r.CompareAndSwap(t.Context(), prev, []byte(value)); err != nil {
			t.Fatal(err)
		}
		got, v, err := r.Read(t.Context())
		if err != nil || string(got) != value {
			t.Fatalf("%d bytes, %.40q, %v; want %.40q", len(got), got, err, value)
		}
		prev = v
	}
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, []byte("y")); arbiter.Class(err) != arbiter.ErrConflict {
		t.Errorf("create over a value: %v", err)
	}
	// Another authority; and an expired certificate.
	other, _ := lab.NewCA("another").Files(t)
	t.Setenv("AWS_CA_BUNDLE", other)
	if _, _, err := secure(g).Read(t.Context()); arbiter.Class(err) != arbiter.ErrMisconfigured || !strings.Contains(err.Error(), "AWS_CA_BUNDLE") {
		t.Errorf("another authority: %v", err)
	}
	old, oldKey := lab.NewCA("store", lab.ValidFor(-time.Hour)).Files(t)
	t.Setenv("AWS_CA_BUNDLE", old)
	if _, _, err := secure(startGateway(t, "--cert", old, "--key", oldKey)).Read(t.Context()); arbiter.Class(err) != arbiter.ErrMisconfigured || !strings.Contains(err.Error(), "expired") {
		t.Errorf("an expired certificate: %v", err)
	}
}

// A hundred pairs share one bucket and do not notice each other.
func TestHundredPairs(t *testing.T) {
	g := startGateway(t)
	var wg sync.WaitGroup
	for i := range 100 {
		r := open(t, g.config(g.Addr, fmt.Sprintf("pair/%d", i)))
		wg.Go(func() {
			prev := arbiter.Absent
			for n := range 5 {
				want := fmt.Sprintf("pair %d, %d", i, n)
				if err := r.CompareAndSwap(t.Context(), prev, []byte(want)); err != nil {
					t.Errorf("pair %d: %v", i, err)
					return
				}
				value, v, err := r.Read(t.Context())
				if err != nil || string(value) != want {
					t.Errorf("pair %d: %q %v", i, value, err)
					return
				}
				prev = v
			}
		})
	}
	wg.Wait()
}

// A store that keeps objects as files answers 409 where a key needs a directory and finds a file,
// or the other way round. That is no other writer.
func TestKeyMeetsAFile(t *testing.T) {
	g := startGateway(t)
	create := func(key string) error {
		return open(t, g.config(g.Addr, key)).CompareAndSwap(t.Context(), arbiter.Absent, []byte("x"))
	}
	if err := create("pairs/one"); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"pairs", "pairs/one/record"} {
		if err := create(key); arbiter.Class(err) != arbiter.ErrMisconfigured || !strings.Contains(err.Error(), "use another key") {
			t.Errorf("%s: %v", key, err)
		}
	}
}
