package cluster

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"

	"twok/arbiter"
)

// Filter is what a Front does to the requests of some sites.
type Filter string

// The filters. Each applies to every key, also to those of the probe.
const (
	// Swallows answers each write as the store does when it has taken one, and passes none on.
	Swallows Filter = "swallows writes"
	// Blocks answers each write with a web page and status 200, as a web firewall does.
	Blocks Filter = "answers writes with a block page"
	// Caches passes writes on, and answers each read as it has answered the first one of that key.
	Caches Filter = "serves old reads"
)

// Front is a proxy before a correct store. It passes everything on until SwitchOn is called. The
// harness's own requests always pass.
type Front struct {
	store http.Handler
	pair  string // the path of the pair's record
	site  func(remote string) string

	mu     sync.Mutex
	filter Filter
	sites  []string
	cache  map[string]*httptest.ResponseRecorder // by path
	misled map[string]int                        // by site
	claims map[string]map[string]bool            // by site, the nonces
}

func newFront(store http.Handler, pair string, site func(remote string) string) *Front {
	return &Front{store: store, pair: pair, site: site}
}

// SwitchOn applies a filter to these sites, and begins to count anew.
func (f *Front) SwitchOn(filter Filter, sites ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.filter = filter
	f.sites = sites
	f.cache = map[string]*httptest.ResponseRecorder{}
	f.misled = map[string]int{}
	f.claims = map[string]map[string]bool{}
	for _, site := range sites {
		f.claims[site] = map[string]bool{}
	}
}

// SwitchOff lets everything pass again. The counts stay.
func (f *Front) SwitchOff() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sites = nil
}

// Misled is how many answers about the record a site got that the store would not have given.
func (f *Front) Misled(site string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.misled[site]
}

// Claims is how many claims a site has sent into the filter. One that is sent again counts once.
func (f *Front) Claims(site string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.claims[site])
}

// ServeHTTP is the proxy.
func (f *Front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	answer := f.filtered(r)
	if answer == nil {
		f.store.ServeHTTP(w, r)
		return
	}
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	w.Write(answer.Body.Bytes()) // an error is the client's to notice
}

// filtered returns the front's own answer, or nil if the request is to be passed on.
func (f *Front) filtered(r *http.Request) *httptest.ResponseRecorder {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler) // the client has gone
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	site := f.site(r.RemoteAddr)
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case !slices.Contains(f.sites, site):
		return nil
	case r.Method == http.MethodPut:
		f.noteClaim(site, body)
		return f.filteredWrite(site, r)
	case f.filter == Caches:
		return f.cachedRead(site, r)
	}
	return nil
}

// noteClaim recognises a claim by its nonce, because the store may never see it.
func (f *Front) noteClaim(site string, body []byte) {
	if rec, err := arbiter.Decode(body); err == nil && rec.Nonce == rec.ClaimNonce {
		f.claims[site][rec.Nonce] = true
	}
}

func (f *Front) filteredWrite(site string, r *http.Request) *httptest.ResponseRecorder {
	answer := httptest.NewRecorder()
	switch f.filter {
	case Swallows:
		answer.Header().Set("ETag", `"swallowed"`)
		answer.WriteHeader(http.StatusNoContent)
	case Blocks:
		answer.Header().Set("Content-Type", "text/html")
		answer.Body.WriteString("<html>This request was blocked.</html>")
	default:
		return nil
	}
	if r.URL.Path == f.pair {
		f.misled[site]++
	}
	return answer
}

func (f *Front) cachedRead(site string, r *http.Request) *httptest.ResponseRecorder {
	fresh := httptest.NewRecorder()
	f.store.ServeHTTP(fresh, r)
	path := r.URL.Path
	if f.cache[path] == nil {
		f.cache[path] = fresh
	}
	old := f.cache[path]
	if path == f.pair && old.Header().Get("ETag") != fresh.Header().Get("ETag") {
		f.misled[site]++
	}
	return old
}
