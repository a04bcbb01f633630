package objects

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// paced yields one byte after each pause.
type paced []time.Duration

func (p *paced) Read(b []byte) (int, error) {
	if len(*p) == 0 {
		return 0, io.EOF
	}
	time.Sleep((*p)[0])
	*p = (*p)[1:]
	return 1, nil
}

// sluggish ignores its context, as a dead mount does.
type sluggish struct {
	Failing
	pauses paced
}

func (s sluggish) Get(context.Context, string) (io.ReadCloser, error) {
	return io.NopCloser(&s.pauses), nil
}

func (s sluggish) Put(_ context.Context, _ string, r io.Reader, _ int64) error {
	for _, pause := range s.pauses {
		time.Sleep(pause)
		if _, err := r.Read(make([]byte, 1)); err != nil {
			return err
		}
	}
	return nil
}

func TestOnlyAStallEndsATransfer(t *testing.T) {
	const slow = StallLimit - time.Second
	for last, want := range map[time.Duration]error{slow: nil, time.Hour: ErrStalled} {
		synctest.Test(t, func(t *testing.T) {
			s := Guard("here", sluggish{pauses: paced{slow, slow, last}})
			// The caller's own pauses do not count.
			if err := s.Put(t.Context(), "a/b", &paced{time.Hour, 0, 0}, 3); !errors.Is(err, want) {
				t.Errorf("Put: %v, want %v", err, want)
			}
			r, err := s.Get(t.Context(), "a/b")
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Hour)
			if _, err := io.ReadAll(r); !errors.Is(err, want) {
				t.Errorf("Get: %v, want %v", err, want)
			}
			time.Sleep(2 * time.Hour) // until the calls that were left behind have returned
		})
	}
}

func TestErrorsAreSteady(t *testing.T) {
	for cause, want := range map[string]string{
		"link /d/.twok-partial~123 /d/log/long":             "link /d/.twok-partial /d/…",
		"read tcp [::1]:40123->[::1]:7379: reset":           "read tcp [::1]:7379: reset",
		`Post "https://h/o?name=log%2Flong": EOF`:           "EOF",
		"StatusCode: 500, RequestID: 1A, HostID: b/c=, bad": "StatusCode: 500, bad",
	} {
		s := Guard("here", Failing{fmt.Errorf("%s: %w", cause, fs.ErrPermission)})
		err := s.Put(t.Context(), "log/long", strings.NewReader(""), 0)
		want = "write here/log/long: " + want + ": permission denied"
		if !errors.Is(err, fs.ErrPermission) || err.Error() != want {
			t.Errorf("got %v\nwant %s", err, want)
		}
	}
}
