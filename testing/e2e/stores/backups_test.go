package stores

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"twok/arbiter/httpcas"
	"twok/internal/pair/backup/objects"
	"twok/internal/pair/backup/objects/hosted"
	byurl "twok/internal/pair/stores"
	"twok/testing/lab"
)

// shelf is where the suite keeps backups.
type shelf struct {
	url, addr   string // addr is a part of url, and empty for a directory
	missing     string // the URL of a bucket or a directory that does not exist
	credentials string // a file
}

func (p shelf) open(t *testing.T, url string) objects.Store {
	s, err := byurl.OpenBackupWith(url, "", map[string]string{"TWOK_BACKUP_CREDENTIALS_FILE": p.credentials})
	must(t, err)
	return s
}

func (p shelf) via(t *testing.T, addr string) objects.Store {
	if p.addr == "" {
		t.Skip("there is no server")
	}
	return p.open(t, strings.Replace(p.url, p.addr, addr, 1))
}

func inBucket(url, addr, credentials string) shelf {
	return shelf{url, addr, strings.Replace(url, "arbiter", "missing", 1), credentials}
}

func TestBackupsInDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	conform(t, shelf{url: dir, missing: dir + "/missing"})
}

func TestBackupsOnArbiter(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := httpcas.NewServer(dir)
	must(t, err)
	s.HandleBackups(hosted.Handler(t.Context(), dir, 1e9))
	web := httptest.NewServer(s)
	t.Cleanup(func() {
		web.Close()
		must(t, s.Close())
	})
	conform(t, shelf{url: web.URL + "/team/pair", addr: web.Listener.Addr().String()})
}

func TestBackupsInS3(t *testing.T) {
	t.Parallel()
	s := lab.RunStore(t, "s3")
	data := filepath.Join(filepath.Dir(s.Log), "store", s.Bucket)
	must(t, os.WriteFile(filepath.Join(data, "pair"), []byte("the record"), 0o600))
	t.Cleanup(func() {
		parts, err := filepath.Glob(data + "/.sgwtmp/multipart/*/*")
		if err != nil || len(parts) > 0 {
			t.Errorf("uploads were not aborted: %q, %v", parts, err)
		}
	})
	conform(t, inBucket("s3://arbiter/pair?path-style=true&endpoint=http://"+s.Addr, s.Addr,
		fileWith(t, "[default]\naws_access_key_id="+s.Key+"\naws_secret_access_key="+s.Secret)))
}

func TestCloudBackups(t *testing.T) {
	onEach(t, func(t *testing.T, e *emulator) {
		e.limited.Store(false)
		p := inBucket(e.url("pair"), e.addr, e.file)
		if strings.HasSuffix(t.Name(), "SAS") {
			_, err := p.open(t, p.url).List(t.Context(), "a")
			if err == nil || !strings.Contains(err.Error(), "rwdl") || strings.Contains(err.Error(), "sig=") {
				t.Errorf("with the record's SAS: %v", err)
			}
			p.credentials = fileWith(t, containerSAS(t, "rwdl", year))
		}
		conform(t, p)
	})
}

func TestBackupsOnWebDAV(t *testing.T) {
	t.Parallel()
	password := fileWith(t, lab.WebPassword)
	for _, web := range []*lab.WebServer{lab.StartNginx(t), lab.StartLighttpd(t, nil, nil)} {
		s, err := byurl.OpenBackupWith("http://"+web.Addr+"/pair", "",
			map[string]string{"TWOK_BACKUP_USER": lab.WebUser, "TWOK_BACKUP_PASSWORD_FILE": password})
		must(t, err)
		_, listErr := s.List(t.Context(), "a")
		for _, err := range []error{listErr, s.Put(t.Context(), "a/b", noise(), 1)} {
			if !errors.Is(err, objects.ErrUnsupported) {
				t.Error(err)
			}
		}
		if left, err := os.ReadDir(web.Values); err != nil || len(left) > 0 {
			t.Errorf("the store has %v, %v", left, err)
		}
	}
}

// noise yields the same endless bytes each time.
func noise() io.Reader { return rand.NewChaCha8([32]byte{}) }

// event calls a function when a reader gets to it, and yields nothing.
type event func()

func (e event) Read([]byte) (int, error) {
	e()
	return 0, io.EOF
}

func digest(t *testing.T, r io.Reader) string {
	h := sha256.New()
	_, err := io.Copy(h, r)
	must(t, err)
	return string(h.Sum(nil))
}

func listed(t *testing.T, s objects.Store, folder string, want ...objects.Object) {
	t.Helper()
	got, err := s.List(t.Context(), folder)
	slices.SortFunc(got, func(a, b objects.Object) int { return strings.Compare(a.Name, b.Name) })
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%s has %d objects, want %d: %.300s, %v", folder, len(got), len(want), fmt.Sprint(got), err)
	}
}

// large needs more than one request where a store takes parts.
const large = 70 << 20

// conform checks the contract of objects.Store. Each case has a folder of its own.
func conform(t *testing.T, p shelf) {
	s := p.open(t, p.url)
	// The stall takes 30 s, so it runs beside the others.
	var stalled sync.WaitGroup
	defer stalled.Wait()
	stalled.Go(func() { t.Run("stalled", p.stalled) })
	for name, check := range map[string]func(*testing.T, objects.Store){
		"life": lifeOfObjects, "names": badNames, "failed": failedPuts, "many": manyObjects, "large": largeObject,
	} {
		t.Run(name, func(t *testing.T) { check(t, s) })
	}
	t.Run("kept alive", p.keptAlive)
	if p.missing != "" {
		s := p.open(t, p.missing)
		_, listErr := s.List(t.Context(), "a")
		for _, err := range []error{listErr, s.Put(t.Context(), "a/b", noise(), 1)} {
			if err == nil || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("in %s: %v", p.missing, err)
			}
		}
	}
}

func lifeOfObjects(t *testing.T, s objects.Store) {
	listed(t, s, "life")
	all := []objects.Object{{Name: "life/0"}, {Name: "life/A-b_c.d", Size: 200}, {Name: "life/z", Size: 3<<20 + 1}}
	must(t, s.Put(t.Context(), "life2/other", noise(), 1))
	for _, o := range all {
		must(t, s.Put(t.Context(), o.Name, noise(), o.Size))
	}
	listed(t, s, "life", all...)
	for _, o := range all {
		r, err := s.Get(t.Context(), o.Name)
		must(t, err)
		if digest(t, r) != digest(t, io.LimitReader(noise(), o.Size)) {
			t.Errorf("%s has changed", o.Name)
		}
		must(t, errors.Join(r.Close(), s.Delete(t.Context(), o.Name), s.Delete(t.Context(), o.Name)))
		if _, err := s.Get(t.Context(), o.Name); !errors.Is(err, fs.ErrNotExist) || strings.Count(err.Error(), o.Name) != 1 {
			t.Errorf("after the deletion: %v", err)
		}
	}
	listed(t, s, "life")
}

func badNames(t *testing.T, s objects.Store) {
	for _, name := range []string{"", "a", "a/", "/a", "../a", "a/..", "a/b/c", "a/b?c", "a/%2F"} {
		_, getErr := s.Get(t.Context(), name)
		for _, err := range []error{getErr, s.Put(t.Context(), name, noise(), 1), s.Delete(t.Context(), name)} {
			if !errors.Is(err, fs.ErrInvalid) {
				t.Errorf("%q: %v", name, err)
			}
		}
	}
}

func failedPuts(t *testing.T, s objects.Store) {
	sizes := []int64{200, 2 << 20, large}
	if testing.Short() {
		sizes = sizes[:2]
	}
	broken := errors.New("the source broke")
	for _, size := range sizes {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for want, end := range map[error]io.Reader{
			broken: iotest.ErrReader(broken), io.ErrUnexpectedEOF: strings.NewReader(""),
			context.Canceled: io.MultiReader(event(cancel), noise()),
		} {
			ctx := ctx
			if want != context.Canceled {
				ctx = t.Context()
			}
			r := io.MultiReader(io.LimitReader(noise(), size-1), end)
			if err := s.Put(ctx, "failed/a", r, size); !errors.Is(err, want) {
				t.Errorf("%d bytes: %v, want %v", size, err, want)
			}
		}
	}
	time.Sleep(100 * time.Millisecond) // a store may notice the end after its client
	listed(t, s, "failed")
}

func manyObjects(t *testing.T, s objects.Store) {
	lab.Long(t)
	var all []objects.Object
	for i := range 1010 {
		all = append(all, objects.Object{Name: fmt.Sprintf("many/%04d", i), Size: 200})
	}
	var writers sync.WaitGroup
	for share := range slices.Chunk(all, 250) {
		writers.Go(func() {
			for _, o := range share {
				if err := s.Put(t.Context(), o.Name, noise(), o.Size); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
	listed(t, s, "many", all...)
}

func largeObject(t *testing.T, s objects.Store) {
	lab.Long(t)
	live := func() int64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := live()
	measured := func(r io.Reader) io.Reader {
		return io.MultiReader(io.LimitReader(r, 60<<20), event(func() {
			if grown := live() - before; grown > 16<<20 {
				t.Errorf("the heap has grown by %d MB", grown>>20)
			}
		}), r)
	}
	must(t, s.Put(t.Context(), "large/a", measured(noise()), large))
	listed(t, s, "large", objects.Object{Name: "large/a", Size: large})
	r, err := s.Get(t.Context(), "large/a")
	must(t, err)
	if digest(t, measured(r)) != digest(t, io.LimitReader(noise(), large)) {
		t.Error("the object has changed")
	}
	must(t, errors.Join(r.Close(), s.Delete(t.Context(), "large/a")))
}

func (p shelf) keptAlive(t *testing.T) {
	var requests, connections atomic.Int32
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: p.addr})
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		proxy.ServeHTTP(w, r)
	}))
	front.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	front.Start()
	defer front.Close()
	s := p.via(t, front.Listener.Addr().String())
	listed(t, s, "alive")
	for i := range 10 {
		must(t, s.Put(t.Context(), fmt.Sprint("alive/", i), noise(), 200))
	}
	// net/http may dial once more while a connection is on its way back to the pool.
	if requests.Load() != 11 || connections.Load() > 3 {
		t.Errorf("%d requests on %d connections", requests.Load(), connections.Load())
	}
}

func (p shelf) stalled(t *testing.T) {
	lab.Long(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts, and nobody reads
	must(t, err)
	defer silent.Close()
	s := p.via(t, silent.Addr().String())
	results := make(chan error)
	go func() { results <- s.Put(t.Context(), "a/b", noise(), 32<<20) }()
	go func() { results <- s.Delete(t.Context(), "a/b") }()
	go func() {
		_, err := s.Get(t.Context(), "a/b")
		results <- err
	}()
	go func() {
		_, err := s.List(t.Context(), "a")
		results <- err
	}()
	for range 4 {
		if err := <-results; !errors.Is(err, objects.ErrStalled) {
			t.Error(err)
		}
	}
}
