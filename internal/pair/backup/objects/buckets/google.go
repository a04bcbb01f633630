package buckets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"

	"google.golang.org/api/googleapi"
	"google.golang.org/api/option"
	"google.golang.org/api/storage/v1"

	"twok/internal/pair/backup/objects"
)

// Google keeps objects in a bucket of Google Cloud Storage. t adds the credentials.
func Google(endpoint string, t http.RoundTripper, bucket, prefix string) (objects.Store, error) {
	client := &http.Client{Transport: abrupt{t}, // t would send the token wherever a redirect leads
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	service, err := storage.NewService(context.Background(),
		option.WithHTTPClient(client), option.WithEndpoint(endpoint+"/storage/v1/"))
	if err != nil {
		return nil, err
	}
	g := google{service.Objects, bucket, prefix + suffix}
	return objects.Guard("gs://"+bucket+"/"+prefix, g), nil
}

// abrupt sends no more of a body once its context has ended, as it has when a source fails. The
// library then still closes its multipart message, and the store would keep a truncated object.
type abrupt struct{ next http.RoundTripper }

func (a abrupt) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Body != nil {
		req = req.Clone(req.Context())
		req.Body = abruptBody{req.Body, req.Context()}
	}
	return a.next.RoundTrip(req)
}

type abruptBody struct {
	io.ReadCloser
	ctx context.Context
}

func (b abruptBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err := b.ctx.Err(); err != nil {
		return 0, err
	}
	return n, err
}

type google struct {
	objects        *storage.ObjectsService
	bucket, prefix string
}

// Put needs no parts: one request takes 5 TB, and leaves nothing if it fails.
func (g google) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	stored, err := g.objects.Insert(g.bucket, &storage.Object{Name: g.prefix + name}).Context(ctx).
		Media(r, googleapi.ChunkSize(0), googleapi.ContentType("application/octet-stream")).Do()
	if err == nil && (stored == nil || stored.Size != uint64(size)) {
		return errors.New("the store has not confirmed the size; check the endpoint, and any proxy")
	}
	return explainGoogle(err)
}

func (g google) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	resp, err := g.objects.Get(g.bucket, g.prefix+name).Context(ctx).Download()
	if saysAbsent(err) {
		return nil, fs.ErrNotExist
	}
	if err != nil {
		return nil, explainGoogle(err)
	}
	return resp.Body, nil
}

func (g google) List(ctx context.Context, folder string) (all []objects.Object, _ error) {
	err := g.objects.List(g.bucket).Prefix(g.prefix+folder+"/").
		Fields("nextPageToken", "items(name,size)").Pages(ctx, func(page *storage.Objects) error {
		objects.Progress(ctx)
		for _, o := range page.Items {
			all = append(all,
				objects.Object{Name: strings.TrimPrefix(o.Name, g.prefix), Size: int64(o.Size)})
		}
		return nil
	})
	return all, explainGoogle(err)
}

func (g google) Delete(ctx context.Context, name string) error {
	if err := g.objects.Delete(g.bucket, g.prefix+name).Context(ctx).Do(); !saysAbsent(err) {
		return explainGoogle(err)
	}
	return nil
}

// saysAbsent has to go by the words, because a missing bucket has the same status and reason.
func saysAbsent(err error) bool {
	answer, ok := errors.AsType[*googleapi.Error](err)
	return ok && answer.Code == http.StatusNotFound &&
		!strings.Contains(answer.Body, "bucket does not exist")
}

func explainGoogle(err error) error {
	answer, ok := errors.AsType[*googleapi.Error](err)
	if !ok {
		return objects.NotAbsent(err)
	}
	// The library's text repeats the body, and a proxy's page may repeat the token.
	err = fmt.Errorf("the store answered %d %.200q", answer.Code, answer.Message)
	switch answer.Code {
	case http.StatusNotFound:
		return fmt.Errorf("%w; create the bucket, or check its name", err)
	case http.StatusForbidden:
		return fmt.Errorf("%w; for backups the service account needs storage.objects.get, .list, "+
			".create and .delete on the bucket", err)
	}
	return err
}
