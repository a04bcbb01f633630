package stores

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"twok/arbiter"
	byurl "twok/internal/pair/stores"
	"twok/testing/lab"
)

// quirk sees each PUT. It may change it, and returns the status of a refusal, or 0.
type quirk func(*http.Request) int

// front stands before a real versitygw, and gives it the quirks of other stores.
type front struct {
	url    string // of the record
	store  *lab.Store
	quirks atomic.Pointer[[]quirk]
}

func startFront(t *testing.T, quirks ...quirk) *front {
	f := &front{store: lab.RunStore(t, "s3")}
	f.quirks.Store(&quirks)
	awsEnv(t, f.store)
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: f.store.Addr})
		keys := aws.Credentials{AccessKeyID: f.store.Key, SecretAccessKey: f.store.Secret}
		hash := r.Out.Header.Get("X-Amz-Content-Sha256")
		if err := v4.NewSigner().SignHTTP(r.In.Context(), keys, r.Out, hash, "s3", "us-east-1", time.Now()); err != nil {
			t.Error(err)
		}
	}, ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }}
	hs := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, q := range *f.quirks.Load() {
			if r.Method != http.MethodPut {
				break
			}
			if status := q(r); status != 0 {
				io.Copy(io.Discard, r.Body)
				w.WriteHeader(status)
				fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", strings.ReplaceAll(http.StatusText(status), " ", ""))
				return
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(hs.Close)
	f.url = "s3://" + f.store.Bucket + "/pair?path-style=true&endpoint=" + hs.URL
	return f
}

func quoted(r *http.Request) bool   { return strings.HasPrefix(r.Header.Get("If-Match"), `"`) }
func unquoted(r *http.Request) bool { return r.Header.Get("If-Match") != "" && !quoted(r) }

func refuses(status int, which func(*http.Request) bool) quirk {
	return func(r *http.Request) int {
		if which(r) {
			return status
		}
		return 0
	}
}

// likeCeph answers 412 to every quoted If-Match, as Ceph RGW and DigitalOcean Spaces are said to.
var likeCeph = refuses(http.StatusPreconditionFailed, quoted)

// ignoresUnquoted takes an If-Match that is no entity tag for none.
func ignoresUnquoted(r *http.Request) int {
	if unquoted(r) {
		r.Header.Del("If-Match")
	}
	return 0
}

// likeR2 takes one write a second for each key, as Cloudflare R2 documents.
func likeR2() quirk {
	var mu sync.Mutex
	last := map[string]time.Time{}
	return func(r *http.Request) int {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last[r.URL.Path]) < time.Second {
			return http.StatusTooManyRequests
		}
		last[r.URL.Path] = time.Now()
		return 0
	}
}

// twok runs a command in a process of its own, and insists on its exit code and on words.
func (f *front) twok(t *testing.T, code int, words string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(lab.Context(t), lab.Twok(t), append(args, "--arbiter", f.url)...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), words) {
		t.Fatalf("twok %s: %v, want exit code %d and %q:\n%s", strings.Join(args, " "), err, code, words, out)
	}
}

// proof is the object in which a probe notes the form of If-Match; "" if there is none.
func (f *front) proof(t *testing.T) string {
	t.Helper()
	r, err := byurl.Open(strings.Replace(f.store.URL, "/pair?", "/pair.probe.if_match?", 1), nil)
	if err != nil {
		t.Fatal(err)
	}
	value, _, err := r.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return string(value)
}

// The unquoted If-Match is used only if the store needs it and the whole probe passes with it.
func TestProbeOfIfMatch(t *testing.T) {
	f := startFront(t)
	proofIsForbidden := refuses(http.StatusForbidden, func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "if_match") })
	refusesUnquoted := refuses(http.StatusPreconditionFailed, unquoted)
	const untrusted = 25
	for _, c := range []struct {
		quirks       []quirk
		code         int
		words, proof string
	}{
		{[]quirk{ignoresUnquoted}, 0, "no problems found", ""},
		{[]quirk{likeCeph, ignoresUnquoted}, untrusted, "(ignores-version) (false-conflict)", ""},
		{[]quirk{likeCeph, refusesUnquoted}, untrusted, "without quotes fails, too", ""},
		{[]quirk{likeCeph, proofIsForbidden}, untrusted, "pair.probe.if_match", ""},
		{[]quirk{likeCeph}, 0, "without quotes, because", `"unquoted"`},
		{[]quirk{likeCeph}, 0, "without quotes, because", `"unquoted"`},
		// The store is replaced, and the proof is copied with the bucket. The form in use is unsafe
		// there, also while the other form cannot be tried.
		{[]quirk{ignoresUnquoted, refuses(http.StatusLocked, quoted)}, untrusted, "(ignores-version)", `"unquoted"`},
		{[]quirk{ignoresUnquoted}, 0, "no problems found", `"quoted"`},
	} {
		f.quirks.Store(&c.quirks)
		f.twok(t, c.code, c.words, "arbiter", "probe", "--rounds", "2")
		if got := f.proof(t); !strings.Contains(got, c.proof) || (got == "") != (c.proof == "") {
			t.Fatalf("after %q the proof is %q, want %q", c.words, got, c.proof)
		}
	}
}

func (f *front) pair(t *testing.T) *lab.Pair {
	direct, err := byurl.Open(f.store.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	return lab.StartPair(t, "3.7", func(c *lab.Config) {
		c.Arbiter, c.Register, c.CutArbiter, c.Mode = f.url, direct, false, lab.External
		c.AgentEnv = append(f.store.Env, "AWS_CONFIG_FILE=/dev/null", "AWS_SHARED_CREDENTIALS_FILE=/dev/null")
	})
}

func failsOver(p *lab.Pair, meanwhile func()) {
	p.Write()
	p.CutLink()
	meanwhile()
	p.WaitForWrite("by the survivor")
	p.HealLink()
	p.WaitForWhole()
	p.Audit()
}

// Commands and restarted agents use the unquoted If-Match from their first swap on.
func TestPairOnAStoreLikeCeph(t *testing.T) {
	f := startFront(t, likeCeph)
	p := f.pair(t)
	noProbe := refuses(http.StatusServiceUnavailable, func(r *http.Request) bool { return strings.Contains(r.URL.Path, ".probe.") })
	f.quirks.Store(&[]quirk{noProbe, func(r *http.Request) int {
		if quoted(r) {
			t.Errorf("a swap has If-Match: %s", r.Header.Get("If-Match"))
		}
		return likeCeph(r)
	}})
	f.twok(t, 0, "", "pause")
	f.twok(t, 0, "", "resume")
	p.WaitForWhole()
	failsOver(p, func() {
		for _, site := range lab.Sites {
			p.Site(site).KillAgent()
			p.Must(p.Site(site).StartAgent())
		}
	})
}

// A pair arms and fails over on a store that takes one write a second for each key.
func TestPairOnAStoreLikeR2(t *testing.T) {
	f := startFront(t, likeR2())
	f.twok(t, 0, "limits the rate", "arbiter", "probe", "--rounds", "1")
	failsOver(f.pair(t), func() {})
}

// Each store over HTTP keeps the pause of Retry-After for its swaps, repeats none, and goes on
// reading.
func TestRetryAfterIsKept(t *testing.T) {
	var writes atomic.Int64
	limited := func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			writes.Add(1)
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		w.Header().Set("ETag", `"t"`)
		holdsX(w, r)
	}
	hs := httptest.NewServer(http.HandlerFunc(limited))
	defer hs.Close()
	awsEnv(t, &lab.Store{Env: []string{"AWS_ACCESS_KEY_ID=k", "AWS_SECRET_ACCESS_KEY=s", "AWS_EC2_METADATA_DISABLED=true"}})
	for kind, p := range map[string]place{
		"http": placeOf("", hs.URL+"/pair"), "s3": placeOf("", "s3://arbiter/pair?path-style=true&endpoint="+hs.URL),
		"configmap": apiserverAt(t, limited),
	} {
		r := p.open(t, "127.0.0.1")
		for _, words := range []string{"try again in 1h", "has asked for a pause"} {
			_, v, err := r.Read(t.Context())
			if err != nil {
				t.Fatalf("%s: %v", kind, err)
			}
			if err := r.CompareAndSwap(t.Context(), v, []byte("x")); arbiter.Class(err) != arbiter.ErrUnavailable || !strings.Contains(err.Error(), words) {
				t.Errorf("%s: %v, want %q", kind, err, words)
			}
		}
		if n := writes.Swap(0); n != 1 {
			t.Errorf("%s: %d writes were sent", kind, n)
		}
	}
}
