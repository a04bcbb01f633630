package objects

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// StallLimit is how long a call may make no progress.
	StallLimit = 30 * time.Second
	// cleanupTime is how long a call that was ended may take to remove what it has written.
	cleanupTime = 2 * time.Second
	// maxStuck bounds the calls that were left behind. On a dead NFS mount each holds a thread.
	maxStuck = 8
)

// ErrStalled means that a call has made no progress for StallLimit.
var ErrStalled = fmt.Errorf("the store has made no progress for %v", StallLimit)

var segment = regexp.MustCompile(`^[A-Za-z0-9._-]{1,200}$`)

func checkSegments(segments ...string) error {
	for _, s := range segments {
		if !segment.MatchString(s) || s == "." || s == ".." {
			return fmt.Errorf("%w: a name is FOLDER/FILE, of letters, digits, '.', '-' and '_'",
				fs.ErrInvalid)
		}
	}
	return nil
}

// CheckName returns fs.ErrInvalid unless name has the form FOLDER/FILE.
func CheckName(name string) error {
	folder, file, _ := strings.Cut(name, "/")
	return checkSegments(folder, file)
}

// NotAbsent is for an error that is not the store's answer. A missing file of credentials must not
// look like a missing object.
func NotAbsent(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New(err.Error())
	}
	return err
}

// Guard adds the part of the contract that is the same everywhere. bare gets only valid names, and
// a reader that yields exactly size bytes or an error. Its context ends when it stalls, and it is
// left behind if it ignores that. Errors name the object, below place.
func Guard(place string, bare Store) Store { return &guard{place: place, bare: bare} }

type guard struct {
	place string
	bare  Store
	stuck atomic.Int32 // calls that were left behind and have not returned yet
}

// watch is the context of one call. It ends when the store has taken too long.
type watch struct {
	context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

type watchKey struct{}

func (w *watch) pause()  { w.timer.Stop() }
func (w *watch) resume() { w.timer.Reset(StallLimit) }

// Progress notes that a call of several requests, such as a long listing, is still advancing.
func Progress(ctx context.Context) { Allow(ctx, 0) }

// Allow is Progress before a step that may take that much longer than StallLimit.
func Allow(ctx context.Context, extra time.Duration) {
	if w, ok := ctx.Value(watchKey{}).(*watch); ok {
		w.timer.Reset(StallLimit + extra)
	}
}

// run makes one call. The caller may use what call has assigned only if there is no error.
func (g *guard) run(ctx context.Context, call func(*watch) error) error {
	if g.stuck.Load() >= maxStuck {
		return errors.New("earlier calls still hang; check the disk or the mount")
	}
	w := &watch{}
	w.Context, w.cancel = context.WithCancelCause(context.WithValue(ctx, watchKey{}, w))
	w.timer = time.AfterFunc(StallLimit, func() { w.cancel(ErrStalled) })
	defer w.pause()
	defer w.cancel(nil)
	if w.Err() != nil {
		return context.Cause(w)
	}
	done := make(chan error, 1)
	go func() { done <- call(w) }()
	select {
	case err := <-done:
		if err == nil {
			return nil
		}
		return cmp.Or(context.Cause(w), err)
	case <-w.Done():
	}
	select {
	case <-done:
	case <-time.After(cleanupTime):
		g.stuck.Add(1)
		go func() {
			<-done
			g.stuck.Add(-1)
		}()
	}
	return context.Cause(w)
}

func (g *guard) describe(verb, name string, err error) error {
	if err == nil {
		return nil
	}
	text := passing.ReplaceAllString(err.Error(), "")
	if strings.Contains(name, "/") {
		text = strings.ReplaceAll(text, "/"+name, "/…")
	}
	return fmt.Errorf("%s %s/%s: %w", verb, g.place, name, reworded{err, text})
}

// passing matches what differs with each attempt, so that one fault would look like many: the
// number of a temporary file, a local port, and the URL and the IDs of a request.
var passing = regexp.MustCompile(`~\d+\b|\S+:\d+->|\b(Get|Put|Post|Delete) "http[^"]*": |` +
	`https response error StatusCode: 0, |RequestID: [^,]*, |HostID: [^,]*, `)

type reworded struct {
	error
	text string
}

func (r reworded) Error() string { return r.text }
func (r reworded) Unwrap() error { return r.error }

func (g *guard) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	err := CheckName(name)
	if size < 0 {
		err = fmt.Errorf("%w: the size is negative", fs.ErrInvalid)
	}
	if err == nil {
		err = g.run(ctx, func(w *watch) error {
			return g.bare.Put(w, name, &source{w, r, size}, size)
		})
	}
	return g.describe("write", name, err)
}

// source is the content of a Put. The time that a read takes does not count against the store.
type source struct {
	watch *watch
	r     io.Reader
	left  int64
}

func (s *source) Read(p []byte) (int, error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	if err := s.watch.Err(); err != nil {
		return 0, err
	}
	s.watch.pause()
	defer s.watch.resume()
	n, err := s.r.Read(p[:min(int64(len(p)), s.left)])
	s.left -= int64(n)
	if errors.Is(err, io.EOF) {
		err = nil
		if s.left > 0 {
			err = fmt.Errorf("%d bytes are missing: %w", s.left, io.ErrUnexpectedEOF)
		}
	}
	if err != nil {
		s.watch.cancel(err) // an SDK may hide the cause, or take it for the end
	}
	if err := s.watch.Err(); err != nil {
		return 0, err
	}
	return n, nil
}

// Get copies through a pipe, so that a read that hangs in the kernel does not hold the caller.
func (g *guard) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := CheckName(name); err != nil {
		return nil, g.describe("read", name, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	out, in := io.Pipe()
	opened := make(chan error, 2)
	go func() {
		defer cancel()
		err := g.describe("read", name, g.run(ctx, func(w *watch) error {
			body, err := g.bare.Get(w, name)
			if err != nil {
				return err
			}
			defer body.Close() // it was only read
			opened <- nil
			_, err = io.Copy(sink{w, in}, body)
			return err
		}))
		in.CloseWithError(err)
		opened <- err
	}()
	if err := <-opened; err != nil {
		return nil, err
	}
	return download{out, cancel}, nil
}

// sink hands an object to the caller, whose pace does not count against the store.
type sink struct {
	watch *watch
	w     io.Writer
}

func (s sink) Write(p []byte) (int, error) {
	s.watch.pause()
	defer s.watch.resume()
	return s.w.Write(p)
}

type download struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (d download) Close() error {
	d.cancel()
	return d.ReadCloser.Close()
}

func (g *guard) List(ctx context.Context, folder string) ([]Object, error) {
	var found []Object
	err := checkSegments(folder)
	if err == nil {
		err = g.run(ctx, func(w *watch) (err error) {
			found, err = g.bare.List(w, folder)
			return err
		})
	}
	if err != nil {
		return nil, g.describe("list", folder, err)
	}
	var all []Object
	for _, o := range found {
		if CheckName(o.Name) == nil { // others are not ours
			all = append(all, o)
		}
	}
	return all, nil
}

func (g *guard) Delete(ctx context.Context, name string) error {
	err := CheckName(name)
	if err == nil {
		err = g.run(ctx, func(w *watch) error { return g.bare.Delete(w, name) })
	}
	return g.describe("delete", name, err)
}
