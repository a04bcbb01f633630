package hosted

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync/atomic"

	"twok/arbiter/httpcas"
	"twok/internal/pair/backup/objects"
)

// askFirstSize is the size from which a refusal is worth a round trip.
const askFirstSize = 64 << 10

// Client keeps objects at the server of the record with this URL. t adds the credentials.
func Client(url string, t http.RoundTripper) objects.Store {
	return objects.Guard(url, &client{base: url + httpcas.BackupsPath, transport: t})
}

type client struct {
	base      string
	transport http.RoundTripper
	known     atomic.Bool // the last answer was that of a server that keeps backups (H5)
}

// do returns the body of a success.
func (c *client) do(ctx context.Context, method, path string, body io.Reader, size int64,
) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, nil)
	if err != nil {
		return nil, err
	}
	if size > 0 {
		req.Body = io.NopCloser(body)
		req.ContentLength = size
	}
	if size >= askFirstSize {
		req.Header.Set("Expect", "100-continue")
	}
	resp, err := c.transport.RoundTrip(req)
	ours := err == nil && resp.Header.Get(httpcas.HeaderBackups) != ""
	c.known.Store(ours)
	if err != nil {
		return nil, objects.NotAbsent(err)
	}
	if ours && resp.StatusCode/100 == 2 {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 512)) // the status is the answer
	return nil, refusal(resp.StatusCode, ours, strings.Join(strings.Fields(string(text)), " "))
}

func refusal(status int, ours bool, text string) error {
	switch {
	case ours && status == http.StatusNotFound:
		return fs.ErrNotExist
	case ours && status == http.StatusConflict:
		return fs.ErrExist
	case ours && status == http.StatusInsufficientStorage:
		_, cause, _ := strings.Cut(text, objects.ErrFull.Error()+": ")
		return fmt.Errorf("%w: on the server, %s", objects.ErrFull, cause)
	case ours && (status == http.StatusUnauthorized || status == http.StatusForbidden):
		return fmt.Errorf("the server answered %d: %s; see `twok backup --help` for the credentials",
			status, text)
	case ours:
		return fmt.Errorf("the server answered %d: %s", status, text)
	case status == http.StatusBadRequest && strings.Contains(text, "HTTPS"): // Go and nginx say so
		return fmt.Errorf("the server answered %d: the URL has to begin with https://", status)
	case status >= http.StatusInternalServerError && status != http.StatusNotImplemented,
		status == http.StatusRequestTimeout, status == http.StatusTooManyRequests,
		status == http.StatusRequestEntityTooLarge:
		return fmt.Errorf("the server, or a proxy before it, answered %d %s",
			status, http.StatusText(status))
	}
	return fmt.Errorf("%w (it answered %d); upgrade twok on the arbiter's machine, or, if that is "+
		"not `twok arbiter serve`, choose another place", objects.ErrUnsupported, status)
}

func (c *client) change(ctx context.Context, method, name string, r io.Reader, size int64) error {
	if !c.known.Load() {
		if err := closed(c.do(ctx, http.MethodGet, "", nil, 0)); err != nil {
			return err
		}
	}
	return closed(c.do(ctx, method, name, r, size))
}

func closed(body io.ReadCloser, err error) error {
	if err != nil {
		return err
	}
	return body.Close()
}

func (c *client) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	return c.change(ctx, http.MethodPut, name, r, size)
}

func (c *client) Delete(ctx context.Context, name string) error {
	return c.change(ctx, http.MethodDelete, name, nil, 0)
}

func (c *client) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	return c.do(ctx, http.MethodGet, name, nil, 0)
}

func (c *client) List(ctx context.Context, folder string) (all []objects.Object, _ error) {
	body, err := c.do(ctx, http.MethodGet, folder+"/", nil, 0)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	for lines := json.NewDecoder(body); ; objects.Progress(ctx) {
		var o objects.Object
		switch err := lines.Decode(&o); {
		case err == io.EOF: // net/http reports a body that was cut off
			return all, nil
		case err != nil:
			return nil, err
		}
		all = append(all, o)
	}
}
