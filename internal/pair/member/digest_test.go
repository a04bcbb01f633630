package member

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"twok/testing/lab"
)

// Two members that are being written to have one digest, also after a compaction. It covers values
// that were deleted since, as etcd's hash does.
func TestDigest(t *testing.T) {
	eachPair(t, func(t *testing.T, p *pair) {
		cl, other := p.Client(p.leader), p.Site(lab.Other(p.leader))
		put := func(key, value string) int64 {
			resp, err := cl.Put(p.WaitContext(), key, value)
			p.Must(err)
			return resp.Header.Revision
		}
		remove := func(key string) int64 {
			resp, err := cl.Delete(p.WaitContext(), key)
			p.Must(err)
			return resp.Header.Revision
		}
		equalAt := func(revision int64) Digest {
			here, err := DigestAt(p.WaitContext(), p.Site(p.leader).DataDir, revision)
			p.Must(err)
			there, err := DigestAt(p.WaitContext(), other.DataDir, revision)
			p.Must(err)
			if here != there {
				t.Fatalf("at %d the digests are %+v and %+v", revision, here, there)
			}
			return here
		}
		first := put("first", "x")
		const rows = 300
		for i := range rows {
			put(fmt.Sprint("key", i%100), strings.Repeat("v", 10_000))
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for ctx.Err() == nil {
				cl.Put(ctx, "busy", "x") // the errors are those of the end
				cl.Delete(ctx, "busy")   // makes etcd commit at once
			}
		}()
		defer func() { stop(); <-ended }()
		if got := equalAt(first+rows).Rows - equalAt(first).Rows; got != rows {
			t.Errorf("%d writes have added %d rows", rows, got)
		}

		compacted := remove("first")
		_, err := cl.Compact(p.WaitContext(), compacted)
		p.Must(err)
		put("history", "right")
		last := remove("history")
		before := equalAt(last)
		if before.CompactRevision != compacted {
			t.Errorf("%+v, and the compaction was at %d", before, compacted)
		}
		if _, err := DigestAt(p.WaitContext(), other.DataDir, first); !errors.Is(err, ErrCompacted) {
			t.Errorf("at a compacted revision: %v", err)
		}

		p.Must(other.Kill())
		p.Must(lab.AlterValue(DBPath(other.DataDir), "history"))
		after, err := DigestAt(p.WaitContext(), other.DataDir, last)
		if p.Must(err); after.CRC == before.CRC {
			t.Error("another value in the history has the same digest")
		}
	})
}
