package hosted

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"twok/arbiter/httpcas"
	"twok/internal/pair/backup/objects"
)

// Handler keeps at most quota bytes for each pair in the directory of a server. Transfers are cut
// off when ctx ends.
func Handler(ctx context.Context, dir string, quota int64) httpcas.BackupHandler {
	s := &shelves{root: filepath.Join(dir, httpcas.BackupsDir), quota: quota,
		pending: map[string]int64{}}
	return func(w http.ResponseWriter, r httpcas.BackupRequest) {
		t := transfer{ctx, w, r.Body, http.NewResponseController(w)}
		stop := context.AfterFunc(ctx, func() { t.allow(0) })
		defer stop()
		err := serve(s, t, r)
		t.allow(objects.StallLimit)
		if err != nil {
			http.Error(w, err.Error(), statusOf(err))
		}
	}
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, objects.ErrFull):
		return http.StatusInsufficientStorage
	case errors.Is(err, errNoObject):
		return http.StatusNotFound
	case errors.Is(err, fs.ErrExist):
		return http.StatusConflict
	case errors.Is(err, fs.ErrInvalid):
		return http.StatusBadRequest
	}
	return http.StatusInternalServerError
}

var errNoObject = errors.New("no such object")

// serve returns an error only while nothing was answered.
func serve(s *shelves, t transfer, r httpcas.BackupRequest) error {
	// A client that goes away ends its transfer, but not a change that has to be counted.
	ctx := context.WithoutCancel(r.Context())
	folder, isFolder := strings.CutSuffix(r.Rest, "/")
	var err error
	switch {
	case r.Method == http.MethodPut:
		err = s.put(ctx, r, t)
	case r.Method == http.MethodDelete:
		err = s.delete(ctx, r.Key, r.Rest)
	case r.Method != http.MethodGet:
		err = fs.ErrInvalid
	case isFolder:
		return list(ctx, s, t, r.Key, folder)
	case r.Rest != "":
		return get(ctx, s, t, r)
	}
	if err == nil {
		t.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func list(ctx context.Context, s *shelves, t transfer, key, folder string) error {
	if s.isUnused(key) {
		return nil
	}
	all, err := s.store(key).List(ctx, folder)
	for _, o := range all {
		abortOn(json.NewEncoder(t).Encode(o))
	}
	return err
}

func get(ctx context.Context, s *shelves, t transfer, r httpcas.BackupRequest) error {
	if s.isUnused(r.Key) {
		return errNoObject
	}
	body, err := s.store(r.Key).Get(ctx, r.Rest)
	if errors.Is(err, fs.ErrNotExist) {
		return errNoObject
	}
	if err != nil {
		return err
	}
	defer body.Close()
	t.w.Header().Set("Content-Type", "application/octet-stream")
	_, err = io.Copy(t, body)
	abortOn(err)
	return nil
}

// abortOn breaks the connection, so that the client does not take a part for the whole.
func abortOn(err error) {
	if err != nil {
		panic(http.ErrAbortHandler)
	}
}

// transfer replaces the server's deadlines, which suit a record, by ones that move on (H4).
type transfer struct {
	serving context.Context
	w       http.ResponseWriter
	body    io.Reader
	control *http.ResponseController
}

// allow drops its errors, which say that the connection is closed, as the next read or write does.
func (t transfer) allow(d time.Duration) {
	_ = t.control.SetReadDeadline(time.Now().Add(d))
	_ = t.control.SetWriteDeadline(time.Now().Add(d))
	if d > 0 && t.serving.Err() != nil {
		t.allow(0)
	}
}

func (t transfer) Read(p []byte) (int, error) {
	t.allow(objects.StallLimit)
	return t.body.Read(p)
}

func (t transfer) Write(p []byte) (int, error) {
	t.allow(objects.StallLimit)
	return t.w.Write(p)
}
