package buckets

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"twok/internal/pair/backup/objects"
)

// Azure keeps objects in a container of Azure Blob Storage. open is asked for each call.
func Azure(open func() (*container.Client, error), name, prefix string) objects.Store {
	return objects.Guard("azblob://"+name+"/"+prefix, azure{open, prefix + suffix})
}

type azure struct {
	open   func() (*container.Client, error)
	prefix string
}

// forward can be read only once, in order.
type forward struct {
	r  io.Reader
	at int64
}

func (f *forward) ReadAt(p []byte, at int64) (int, error) {
	if at != f.at {
		return 0, errors.New("the connection broke, and the upload cannot be repeated")
	}
	n, err := io.ReadFull(f.r, p)
	f.at += int64(n)
	return n, err
}

// measurable is for the library, which learns the size by seeking.
func measurable(r io.Reader, size int64) io.ReadSeekCloser {
	return streaming.NopCloser(io.NewSectionReader(&forward{r: r}, 0, size))
}

func (a azure) with(call func(*container.Client) error) error {
	c, err := a.open()
	if err == nil {
		err = call(c)
	}
	answer, ok := errors.AsType[*azcore.ResponseError](err)
	if !ok {
		return objects.NotAbsent(err)
	}
	// The library's text has many lines, and repeats the body, which may repeat the signature.
	err = fmt.Errorf("the store answered %d %.80q", answer.StatusCode, answer.ErrorCode)
	switch {
	case answer.ErrorCode == "BlobNotFound":
		return fs.ErrNotExist
	case answer.ErrorCode == "ContainerNotFound":
		return fmt.Errorf("%w; create the container, or check its name", err)
	case answer.StatusCode == http.StatusForbidden:
		return fmt.Errorf("%w; check the credentials and their expiry: for backups a SAS needs "+
			"the permissions rwdl on the container", err)
	}
	return err
}

// Put cannot remove the blocks of a failed upload. Azure does so after a week.
func (a azure) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	return a.with(func(c *container.Client) error {
		blob := c.NewBlockBlobClient(a.prefix + name)
		if size <= partSize {
			_, err := blob.Upload(ctx, measurable(r, size), nil)
			return err
		}
		var ids []string
		err := inParts(ctx, r, size, func(part io.Reader, size int64) error {
			id := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%06d", len(ids)))
			ids = append(ids, id)
			_, err := blob.StageBlock(ctx, id, measurable(part, size), nil)
			return err
		})
		if err == nil {
			_, err = blob.CommitBlockList(ctx, ids, nil)
		}
		return err
	})
}

func (a azure) Get(ctx context.Context, name string) (body io.ReadCloser, _ error) {
	err := a.with(func(c *container.Client) error {
		out, err := c.NewBlobClient(a.prefix+name).DownloadStream(ctx, nil)
		body = out.Body
		return err
	})
	return body, err
}

func (a azure) List(ctx context.Context, folder string) (all []objects.Object, _ error) {
	err := a.with(func(c *container.Client) error {
		pages := c.NewListBlobsFlatPager(
			&container.ListBlobsFlatOptions{Prefix: new(a.prefix + folder + "/")})
		for pages.More() {
			page, err := pages.NextPage(ctx)
			if err != nil {
				return err
			}
			if page.Segment == nil {
				return errors.New("the answer is not Azure's; check the endpoint, and any proxy")
			}
			objects.Progress(ctx)
			for _, b := range page.Segment.BlobItems {
				if b.Name == nil || b.Properties == nil || b.Properties.ContentLength == nil {
					return errors.New("the listing lacks a name or a size")
				}
				all = append(all, objects.Object{
					Name: strings.TrimPrefix(*b.Name, a.prefix), Size: *b.Properties.ContentLength})
			}
		}
		return nil
	})
	return all, err
}

func (a azure) Delete(ctx context.Context, name string) error {
	err := a.with(func(c *container.Client) error {
		_, err := c.NewBlobClient(a.prefix+name).Delete(ctx, nil)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
