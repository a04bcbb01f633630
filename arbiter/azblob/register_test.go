package azblob

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"twok/arbiter"
	"twok/testing/lab"
)

const testSAS = "se=2020-01-02T03%3A04%3A05Z&sig=SECRET%2BSECRET%3D&sp=rw&sv=2021-12-02"

func config(endpoint, secret string) Config {
	return Config{Account: "acct", Container: "twok", Blob: "pair", Endpoint: endpoint, Timeout: time.Minute,
		Credentials: func() (string, error) { return secret, nil }}
}

func serving(t *testing.T, secret string, h http.HandlerFunc) *Register {
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	r, err := New(config(s.URL, secret))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestAnswers(t *testing.T) {
	wrong, unknown, unavailable := arbiter.ErrMisconfigured, arbiter.ErrUnknown, arbiter.ErrUnavailable
	for _, c := range []struct {
		status     int // 0: the connection breaks
		code       string
		read, swap error
		words      string
	}{
		{0, "", unavailable, unknown, "no complete response"},
		{200, "", wrong, unknown, "firewall"},
		{201, "", wrong, unknown, "firewall"},
		{307, "", wrong, wrong, "check the URL"},
		{403, "AuthenticationFailed", arbiter.ErrForbidden, arbiter.ErrForbidden, "expired at 2020-01-02"},
		{404, "", wrong, wrong, ""},
		{404, "BlobNotFound", nil, arbiter.ErrConflict, ""},
		{404, "ContainerNotFound", wrong, wrong, "create the container"},
		{409, "BlobAlreadyExists", unavailable, arbiter.ErrConflict, ""},
		{409, "BlobModifiedWhileReading", unavailable, unknown, ""},
		{409, "BlobImmutableDueToPolicy", wrong, wrong, "immutability"},
		{412, "ConditionNotMet", wrong, arbiter.ErrConflict, ""},
		{412, "LeaseIdMissing", wrong, wrong, "break the lease"},
		{500, "OperationTimedOut", unavailable, unknown, ""},
		{503, "ServerBusy", unavailable, unknown, "try again"},
	} {
		var requests atomic.Int64
		r := serving(t, testSAS, func(w http.ResponseWriter, req *http.Request) {
			requests.Add(1)
			io.Copy(io.Discard, req.Body)
			if c.status == 0 {
				panic(http.ErrAbortHandler)
			}
			w.Header().Set("X-Ms-Error-Code", c.code)
			w.Header().Set("Location", req.RequestURI)
			w.WriteHeader(c.status)
			io.WriteString(w, req.RequestURI)
		})
		_, _, read := r.Read(t.Context())
		swap := r.CompareAndSwap(t.Context(), arbiter.At(`"1"`), []byte("x"))
		text := errors.Join(read, swap).Error()
		if arbiter.Class(read) != c.read || arbiter.Class(swap) != c.swap || requests.Load() != 2 ||
			!strings.Contains(text, c.words) || strings.Contains(text, "SECRET") {
			t.Errorf("%d %s: %d requests: %s", c.status, c.code, requests.Load(), text)
		}
	}
}

func TestEachWriteHasOneCondition(t *testing.T) {
	r := serving(t, lab.AzureKey, func(w http.ResponseWriter, req *http.Request) {
		if req.Method == http.MethodGet {
			w.Header().Set("X-Ms-Sku-Name", "Standard_ZRS")
			return
		}
		want, err := io.ReadAll(req.Body)
		h := req.Header
		if err != nil || h.Get("If-Match")+"|"+h.Get("If-None-Match") != string(want) ||
			h.Get("X-Ms-Blob-Type") != "BlockBlob" || len(h["X-Ms-Version"]) != 1 ||
			!strings.HasPrefix(h.Get("Authorization"), "SharedKey acct:") {
			t.Errorf("want %s: %v, %v", want, h, err)
		}
		w.Header().Set("ETag", `"2"`)
		w.Header().Set("X-Ms-Version-Id", "2")
		w.WriteHeader(http.StatusCreated)
	})
	for want, prev := range map[string]arbiter.Version{"|*": arbiter.Absent, `"1"|`: arbiter.At(`"1"`)} {
		if err := r.CompareAndSwap(t.Context(), prev, []byte(want)); err != nil {
			t.Error(err)
		}
	}
	for _, tag := range []string{"", "*", `"*"`} {
		if err := r.CompareAndSwap(t.Context(), arbiter.At(tag), nil); !errors.Is(err, arbiter.ErrConflict) {
			t.Errorf("%q: %v", tag, err)
		}
	}
	if advice, err := r.Advice(t.Context()); len(advice) != 1 || err != nil {
		t.Errorf("after a version ID: %v, %v", advice, err)
	}
}

// Nothing is sent here.
func TestFormsOfCredentials(t *testing.T) {
	const service = "https://acct.blob.core.windows.net/"
	for _, text := range []string{
		testSAS, "?" + testSAS, "\ufeff\"" + testSAS + "\"\r\n", "# ours\n" + testSAS[:30] + "\n" + testSAS[30:],
		"export AZURE_STORAGE_SAS_TOKEN='?" + testSAS + "'", strings.ReplaceAll(testSAS, "&", "&amp;"),
		strings.ReplaceAll(testSAS, "%2B", "+"), service + "twok?versionId=1&" + testSAS,
		"BlobEndpoint=" + service + ";SharedAccessSignature=" + testSAS,
		lab.AzureKey, "AccountName=acct;AccountKey=" + lab.AzureKey + ";EndpointSuffix=core.windows.net",
	} {
		r, err := New(config("", text))
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		c, err := r.credentials()
		isSAS := c.sas.Encode() == testSAS && c.expiry.Year() == 2020
		if err != nil || isSAS != strings.Contains(text, "sv=") || isSAS == (c.key != nil) {
			t.Errorf("%q: %+v, %v", text, c, err)
		}
	}
	for text, words := range map[string]string{
		"": "not a SAS", "SECRET12": "not a SAS", "sp=rw&sig=SECRET": "damaged", testSAS + "\n" + testSAS: "damaged",
		"AccountName=other;AccountKey=SECRET":                    `account "other"`,
		"AccountKey=SECRET;EndpointSuffix=core.chinacloudapi.cn": "set an endpoint",
	} {
		if _, err := New(config("", text)); err == nil || !strings.Contains(err.Error(), words) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %v, want %q", text, err, words)
		}
	}
}

func TestAdviceOnRedundancy(t *testing.T) {
	for sku, words := range map[string]string{
		"Standard_LRS": "", "Premium_ZRS": "",
		"Standard_GRS": "is geo", "Standard_RAGRS": "is geo", "Standard_GZRS": "is geo", "Standard_RAGZRS": "is geo",
		"": "may be", "Standard_XZRS": "may be", "denied": "403", "broken": "could not be read",
	} {
		for _, secret := range []string{testSAS, lab.AzureKey} {
			r := serving(t, secret, func(w http.ResponseWriter, req *http.Request) {
				if q := req.URL.Query(); q.Get("restype") != "account" || q.Get("comp") != "properties" || q.Has("sig") != (secret == testSAS) {
					t.Errorf("asked for %s", req.URL)
				}
				switch sku {
				case "broken":
					panic(http.ErrAbortHandler)
				case "denied":
					http.Error(w, req.RequestURI, http.StatusForbidden)
				default:
					w.Header().Set("X-Ms-Sku-Name", sku)
				}
			})
			got, err := r.Advice(t.Context())
			if sku == "broken" { // a failure that may pass does not condemn the account
				if arbiter.Class(err) != arbiter.ErrUnavailable || strings.Contains(err.Error(), "SECRET") {
					t.Errorf("%v, %v", got, err)
				}
				continue
			}
			if err != nil || (len(got) == 0) != (words == "") ||
				len(got) > 0 && (!got[0].Unsafe || !strings.Contains(got[0].What, words) || strings.Contains(got[0].What, "SECRET")) {
				t.Errorf("%q: %v, %v", sku, got, err)
			}
		}
	}
}
