package s3

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"twok/arbiter"
	"twok/testing/lab"
)

// issuer is an STS that gives credentials for a web identity, and a store that takes them.
type issuer struct {
	name *lab.Name // of the STS

	mu      sync.Mutex
	issued  int
	life    time.Duration
	status  int           // of the STS; 0 is 200
	held    chan struct{} // the STS answers when this is closed
	revoked string        // the key that the store refuses
	used    string        // the key of the store's last request
}

func (i *issuer) set(change func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	change()
}

func (i *issuer) issue(w http.ResponseWriter, _ *http.Request) {
	var held chan struct{}
	if i.set(func() { held = i.held }); held != nil {
		<-held
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	w.Header().Set("Connection", "close") // each renewal needs the name
	if i.status != 0 {
		w.WriteHeader(i.status)
		return
	}
	i.issued++
	fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
<AccessKeyId>KEY%d</AccessKeyId><SecretAccessKey>a-secret</SecretAccessKey><SessionToken>t</SessionToken><Expiration>%s</Expiration>
</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
		i.issued, time.Now().Add(i.life).UTC().Format(time.RFC3339Nano))
}

func (i *issuer) store(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	if i.used, _, _ = strings.Cut(credential, "/"); i.used == i.revoked {
		w.WriteHeader(http.StatusBadRequest)
		io.WriteString(w, xml("ExpiredToken"))
		return
	}
	w.Header().Set("ETag", `"t"`)
}

// withIssuer is a register whose credentials come through the AWS chain, and live so long.
func withIssuer(t *testing.T, life time.Duration) (*Register, *issuer) {
	i := &issuer{name: lab.NewName(t, "127.0.0.1"), life: life}
	sts, store := httptest.NewServer(http.HandlerFunc(i.issue)), httptest.NewServer(http.HandlerFunc(i.store))
	t.Cleanup(sts.Close)
	t.Cleanup(store.Close)
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("identity"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token)
	t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::000000000000:role/twok")
	t.Setenv("AWS_REGION", "us-east-1")
	t.Setenv("AWS_MAX_ATTEMPTS", "1")
	t.Setenv("AWS_ENDPOINT_URL_STS", strings.Replace(sts.URL, "127.0.0.1", i.name.Host, 1))
	return open(t, Config{Bucket: "arbiter", Key: "pair", Endpoint: store.URL, PathStyle: true, Timeout: DefaultTimeout}), i
}

// key reads, and returns the key that the store saw.
func (i *issuer) key(t *testing.T, r *Register) (key string) {
	t.Helper()
	if _, _, err := r.Read(t.Context()); err != nil {
		t.Fatal(err)
	}
	i.set(func() { key = i.used })
	return key
}

// The first credentials may take longer than a call. They serve the next one.
func TestFirstCredentialsOutliveTheCall(t *testing.T) {
	r, i := withIssuer(t, time.Hour)
	i.set(func() { i.held = make(chan struct{}) })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	err := r.CompareAndSwap(ctx, arbiter.Absent, nil)
	close(i.held)
	if arbiter.Class(err) != arbiter.ErrUnavailable || !strings.Contains(err.Error(), "no credentials yet") {
		t.Errorf("while the issuer is silent: %v", err)
	}
	if key := i.key(t, r); key != "KEY1" {
		t.Errorf("the next call has %s", key)
	}
}

// Credentials are renewed before they expire, also without a name server.
func TestCredentialsAreRenewedAhead(t *testing.T) {
	r, i := withIssuer(t, time.Second)
	i.key(t, r)
	i.name.Hold()
	i.set(func() { i.life = time.Hour })
	lab.Until(t, "new credentials are used", func() bool { return i.key(t, r) != "KEY1" })
}

// While the issuer fails, the store decides about the old credentials. If it refuses them, the
// error also says why there are no new ones.
func TestIssuerInTrouble(t *testing.T) {
	r, i := withIssuer(t, -time.Second)
	i.set(func() { i.status = http.StatusServiceUnavailable })
	if _, _, err := r.Read(t.Context()); arbiter.Class(err) != arbiter.ErrUnavailable {
		t.Errorf("without any credentials: %v", err)
	}
	i.set(func() { i.status = 0 })
	i.key(t, r)
	i.set(func() { i.status = http.StatusServiceUnavailable })
	if key := i.key(t, r); key != "KEY1" {
		t.Errorf("%s is used", key)
	}
	i.set(func() { i.revoked = "KEY1" })
	_, _, err := r.Read(t.Context())
	if arbiter.Class(err) != arbiter.ErrForbidden || !strings.Contains(err.Error(), "could not be renewed") ||
		!strings.Contains(err.Error(), "503") || strings.Contains(err.Error(), "a-secret") {
		t.Errorf("after the old ones have ended: %v", err)
	}
}

// Credentials that the store refuses before their time are replaced at the next call.
func TestRefusedCredentialsAreRenewed(t *testing.T) {
	r, i := withIssuer(t, time.Hour)
	i.key(t, r)
	i.set(func() { i.revoked = "KEY1" })
	if err := r.CompareAndSwap(t.Context(), arbiter.Absent, nil); arbiter.Class(err) != arbiter.ErrForbidden {
		t.Errorf("the swap is not repeated: %v", err)
	}
	if key := i.key(t, r); key != "KEY2" {
		t.Errorf("the next call has %s", key)
	}
}
