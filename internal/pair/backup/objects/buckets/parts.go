package buckets

import (
	"context"
	"io"
	"time"

	"twok/internal/pair/backup/objects"
)

const (
	suffix = ".backups/"
	// partSize is the most that one request carries to S3 or Azure. Some proxies stop at 100 MB.
	partSize = 64 << 20
	// joinTime is how long a store may take for each part when it joins them. Some copy the data.
	joinTime = 3 * time.Second
)

// inParts passes each part of r to send, and then allows the store the time to join them.
func inParts(ctx context.Context, r io.Reader, size int64, send func(io.Reader, int64) error,
) error {
	for left := size; left > 0; left -= partSize {
		n := min(left, partSize)
		if err := send(io.LimitReader(r, n), n); err != nil {
			return err
		}
	}
	objects.Allow(ctx, time.Duration(size/partSize)*joinTime)
	return nil
}
