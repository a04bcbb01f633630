package arbitertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"twok/arbiter"
	"twok/internal/linkproxy"
)

// Sweep makes swaps over connections that are cut after 0, step, 2 step, … bytes of the request and
// then of the reply. It insists that no outcome says more than is known (C2): after nil the value
// is there; after any class but unknown the value is not there and does not come later. It returns
// how often it saw each outcome, and an error if the cuts did not reach all of these: nothing sent,
// sent and not applied, applied and not answered.
func Sweep(f Fixture, step int) (seen map[string]int, err error) {
	network := linkproxy.NewNetwork()
	defer network.Close()
	link, err := network.Link("client", "store", f.Addr)
	if err != nil {
		return nil, err
	}
	direct, err := f.Open()
	if err != nil {
		return nil, err
	}
	through, err := f.OpenVia(link.Addr())
	if err != nil {
		return nil, err
	}
	if err := swap(direct, arbiter.Absent, []byte("first")); err != nil {
		return nil, err
	}
	seen = map[string]int{}
	var errs []error
	for _, way := range []linkproxy.Way{linkproxy.Request, linkproxy.Reply} {
		reply := way == linkproxy.Reply
		link.EndAfter(linkproxy.Never, way)
		err := undisturbed(reply, direct, through)
		if err != nil {
			return seen, err
		}
		for n, whole := 0, link.Passed(); n <= whole+2*step; n += step {
			link.EndAfter(n, way)
			what, err := cutOnce(direct, through, fmt.Appendf(nil, "reply %v, %d", reply, n))
			if err != nil {
				errs = append(errs, fmt.Errorf("cut after %d bytes (of the reply %v): %w", n, reply, err))
			}
			seen[fmt.Sprintf("cut the reply %v: %s", reply, what)]++
		}
	}
	for _, must := range []string{
		"cut the reply false: class unknown, applied false",
		"cut the reply true: class unknown, applied true",
		"cut the reply false: class none, applied true",
		"cut the reply true: class none, applied true",
	} {
		if seen[must] == 0 {
			errs = append(errs, fmt.Errorf("never seen: %s; seen: %v", must, seen))
		}
	}
	return seen, errors.Join(errs...)
}

// undisturbed makes one whole swap, so that the link can count its bytes.
func undisturbed(reply bool, direct, through arbiter.Register) error {
	what, err := cutOnce(direct, through, fmt.Appendf(nil, "whole %v", reply))
	if err != nil || what != "class none, applied true" {
		return fmt.Errorf("undisturbed: %s: %w", what, err)
	}
	return nil
}

// cutOnce makes a swap and says what became of it. A second, direct swap from the same version
// settles that, because a request that is still on its way then finds another version.
func cutOnce(direct, through arbiter.Register, next []byte) (what string, err error) {
	_, v, err := read(direct)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	serr := through.CompareAndSwap(ctx, v, next) // on the one connection that is cut
	time.Sleep(settled / 10)
	err = swap(direct, v, append([]byte("instead of "), next...))
	applied := arbiter.Class(err) == arbiter.ErrConflict
	if err != nil && !applied {
		return "", err
	}
	if now, _, err := read(direct); err != nil || applied && !bytes.Equal(now, next) {
		return "", fmt.Errorf("the store holds %.60q, %v; the swap was to %q", now, err, next)
	}
	names := map[error]string{
		nil: "none", arbiter.ErrConflict: "conflict", arbiter.ErrUnknown: "unknown",
		arbiter.ErrUnavailable: "unavailable", arbiter.ErrForbidden: "forbidden",
		arbiter.ErrMisconfigured: "misconfigured",
	}
	class := arbiter.Class(serr)
	what = fmt.Sprintf("class %s, applied %v", names[class], applied)
	if applied && class != nil && class != arbiter.ErrUnknown || !applied && class == nil ||
		class == arbiter.ErrConflict {
		return what, fmt.Errorf("%s: %w", what, serr)
	}
	return what, nil
}
