package stores

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"

	"twok/arbiter"
	byurl "twok/internal/pair/stores"
	"twok/testing/lab"
)

const credentialsFile = "TWOK_ARBITER_CREDENTIALS_FILE"

// emulator is a running store with a bucket or container named arbiter.
type emulator struct {
	addr        string
	form        string // of a URL, with the record's name and the address
	file, wrong string // with credentials that work, and that are refused
	put         func(name string, value []byte) error

	limited atomic.Bool  // it takes one write a second to an object
	refuse  atomic.Int64 // so many of the next writes to the record get a 429
}

func (e *emulator) url(name string) string { return fmt.Sprintf(e.form, name, e.addr) }

func open(url, file string) (arbiter.Register, error) {
	return byurl.OpenWith(url, map[string]string{credentialsFile: file})
}

func run(t *testing.T, kind string) *lab.Store {
	if os.Getenv("TWOK_TEST_CLOUDS") == "" {
		t.Skip("make check STEP=test-clouds runs this")
	}
	t.Parallel()
	return lab.RunStore(t, kind)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fileWith(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "credentials")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// send makes a request without twok's code.
func send(method, url, body string, header http.Header) error {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	maps.Copy(req.Header, header)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, text)
	}
	return err
}

const sasVersion, year = "2021-12-02", 365 * 24 * time.Hour

func azureKey(t *testing.T) *blob.SharedKeyCredential {
	key, err := blob.NewSharedKeyCredential(lab.AzureAccount, lab.AzureKey)
	must(t, err)
	return key
}

// containerSAS is the kind of SAS that the manual recommends.
func containerSAS(t *testing.T, permissions string, life time.Duration) string {
	q, err := sas.BlobSignatureValues{Version: sasVersion, ContainerName: "arbiter", Permissions: permissions,
		ExpiryTime: time.Now().UTC().Add(life)}.SignWithSharedKey(azureKey(t))
	must(t, err)
	return q.Encode()
}

func azureWithSAS(t *testing.T) *emulator {
	s := run(t, "azurite")
	admin, err := sas.AccountSignatureValues{Version: sasVersion, Permissions: "rwc", ResourceTypes: "sco",
		ExpiryTime: time.Now().UTC().Add(year)}.SignWithSharedKey(azureKey(t))
	must(t, err)
	container := "http://" + s.Addr + "/" + lab.AzureAccount + "/arbiter"
	must(t, send(http.MethodPut, container+"?restype=container&"+admin.Encode(), "", nil))
	return &emulator{addr: s.Addr,
		// Azurite reports a geo-redundant account.
		form: "azblob://arbiter/%s?consistent=true&storage_account=" + lab.AzureAccount + "&endpoint=http://%s/" + lab.AzureAccount,
		file: fileWith(t, containerSAS(t, "rw", year)), wrong: fileWith(t, containerSAS(t, "rw", -time.Hour)),
		put: func(name string, value []byte) error {
			return send(http.MethodPut, container+"/"+name+"?"+admin.Encode(), string(value), http.Header{"X-Ms-Blob-Type": {"BlockBlob"}})
		}}
}

func azureWithKey(t *testing.T) *emulator {
	e := azureWithSAS(t)
	e.file, e.wrong = fileWith(t, lab.AzureKey), fileWith(t, "AAAA"+lab.AzureKey[4:])
	return e
}

func google(t *testing.T) *emulator {
	s := run(t, "fake-gcs-server")
	for _, bucket := range []string{`{"name":"arbiter"}`, `{"name":"versioned","versioning":{"enabled":true}}`} {
		must(t, send(http.MethodPost, "http://"+s.Addr+"/storage/v1/b", bucket, nil))
	}
	e := &emulator{form: "gs://arbiter/%s?endpoint=http://%s",
		file: fileWith(t, lab.GoogleKey(t, true)), wrong: fileWith(t, lab.GoogleKey(t, false)),
		put: func(name string, value []byte) error {
			return send(http.MethodPost, "http://"+s.Addr+"/upload/storage/v1/b/arbiter/o?uploadType=media&name="+name, string(value), nil)
		}}
	e.limited.Store(true)
	front := httptest.NewServer(e.googleFront(s.Addr))
	t.Cleanup(front.Close)
	e.addr = front.Listener.Addr().String()
	return e
}

// googleFront adds the two rules of the service that the emulator lacks. Its limit is the
// strictest reading: it allows no burst, and counts a write whose condition fails.
func (e *emulator) googleFront(addr string) http.HandlerFunc {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	var mu sync.Mutex
	written := map[string]time.Time{}
	tooEarly := func(name string) bool {
		mu.Lock()
		defer mu.Unlock()
		if name == "pair" && e.refuse.Add(-1) >= 0 || time.Since(written[name]) < time.Second {
			return true
		}
		written[name] = time.Now()
		return false
	}
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer "+lab.GoogleToken:
			w.WriteHeader(http.StatusUnauthorized)
		case r.Method == http.MethodPost && e.limited.Load() && tooEarly(r.URL.Query().Get("name")):
			io.Copy(io.Discard, r.Body)
			http.Error(w, `{"error":{"message":"too many writes to the object"}}`, http.StatusTooManyRequests)
		default:
			proxy.ServeHTTP(w, r)
		}
	}
}
