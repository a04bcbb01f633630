package lab

import (
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// NonAtomicStore is an HTTP store whose compare-and-swap is not atomic. It answers sequential requests
// correctly. But until MakeAtomic is called it accepts two concurrent swaps from the same version,
// like a server that checks first and writes later.
type NonAtomicStore struct {
	mu      sync.Mutex
	atomic  bool
	tag     int
	values  map[string]taggedValue
	waiting map[string]chan struct{} // swaps that wait for a second one, by key
}

type taggedValue struct {
	tag   string
	value []byte
}

// MakeAtomic makes the store correct from now on.
func (s *NonAtomicStore) MakeAtomic() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.atomic = true
}

// Has says whether there is a value at the path.
func (s *NonAtomicStore) Has(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, there := s.values[path]
	return there
}

// ServeHTTP implements http.Handler.
func (s *NonAtomicStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	v, there := s.values[r.URL.Path]
	switch {
	case r.Method == http.MethodGet && !there:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodGet:
		w.Header().Set("ETag", v.tag)
		w.Header().Set("Content-Length", strconv.Itoa(len(v.value)))
		_, _ = w.Write(v.value) // a failed write only affects the client
	case there && r.Header.Get("If-Match") != v.tag, !there && r.Header.Get("If-None-Match") != "*":
		w.WriteHeader(http.StatusPreconditionFailed)
	default:
		if !s.atomic {
			s.waitForSecondSwap(r.URL.Path)
		}
		if s.values == nil {
			s.values = map[string]taggedValue{}
		}
		s.tag++
		s.values[r.URL.Path] = taggedValue{strconv.Quote(strconv.Itoa(s.tag)), b}
		w.WriteHeader(http.StatusNoContent)
	}
}

// waitForSecondSwap holds a swap until a second one has passed its check, or for at most a second.
func (s *NonAtomicStore) waitForSecondSwap(path string) {
	if first := s.waiting[path]; first != nil {
		close(first)
		delete(s.waiting, path)
		return
	}
	second := make(chan struct{})
	if s.waiting == nil {
		s.waiting = map[string]chan struct{}{}
	}
	s.waiting[path] = second
	s.mu.Unlock()
	select {
	case <-second:
	case <-time.After(time.Second):
	}
	s.mu.Lock()
	if s.waiting[path] == second {
		delete(s.waiting, path)
	}
}
