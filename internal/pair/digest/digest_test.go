package digest

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"twok/internal/pair/member"
	"twok/testing/lab"
)

func TestCompare(t *testing.T) {
	p := lab.NewPair(t, lab.Minors[len(lab.Minors)-1], lab.WithoutAgents)
	p.Must(p.Start(p.WaitContext()))
	p.Must(p.WaitServing(p.WaitContext()))
	cl := p.Client("a")
	gives := func(d member.Digest, err error) Reader {
		return func(context.Context, int64) (member.Digest, error) { return d, err }
	}
	own := gives(member.Digest{Rows: 5, CRC: 7}, nil)
	answerWith := func(r Reader) (stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for ctx.Err() == nil {
				_ = Answer(ctx, cl, r) // Compare shows what came of it
			}
		}()
		return func() { cancel(); <-ended }
	}

	if _, err := Compare(p.WaitContext(), cl, own); !errors.Is(err, ErrUnanswered) {
		t.Errorf("without an agent: %v", err)
	}
	for name, c := range map[string]struct {
		survivor Reader
		equal    bool
		err      error
	}{
		"equal":              {own, true, nil},
		"different":          {gives(member.Digest{Rows: 5, CRC: 8}, nil), false, nil},
		"another compaction": {gives(member.Digest{CompactRevision: 2}, nil), false, member.ErrCompacted},
		"compacted":          {gives(member.Digest{}, member.ErrCompacted), false, member.ErrCompacted},
		"damaged":            {gives(member.Digest{}, member.ErrDatabase), false, ErrUnreadable},
	} {
		stop := answerWith(c.survivor)
		if equal, err := Compare(p.WaitContext(), cl, own); equal != c.equal || !errors.Is(err, c.err) {
			t.Errorf("%s: %t, %v", name, equal, err)
		}
		stop()
	}

	// The learner's agent gives a request up, and asks again while the survivor's still reads.
	first, giveUp := context.WithCancel(p.WaitContext())
	var begun atomic.Bool
	defer answerWith(func(ctx context.Context, revision int64) (member.Digest, error) {
		if begun.Swap(true) {
			return own(ctx, revision)
		}
		giveUp()
		<-ctx.Done()
		return member.Digest{}, ctx.Err()
	})()
	if _, err := Compare(first, cl, own); err == nil {
		t.Error("a request that was given up has an answer")
	}
	if equal, err := Compare(p.WaitContext(), cl, own); !equal {
		t.Errorf("the second request: %v", err)
	}
}
