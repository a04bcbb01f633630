package arbiter

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestRetryAfter(t *testing.T) {
	const noThrottle = -1
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	date := func(d time.Duration) string { return now.Add(d).Format(http.TimeFormat) }
	for _, c := range []struct {
		status      int
		after, date string
		want        time.Duration
	}{
		{429, "", "", 0},
		{429, "3", "", 3 * time.Second},
		{429, "-3", "", 0},
		{429, "soon", "", 0},
		{429, "99999999999999999999", "", (1<<32 - 1) * time.Second},
		{429, date(time.Minute), "", time.Minute},
		{429, date(-time.Minute), "", 0},
		{429, date(time.Hour + time.Second), date(time.Hour), time.Second},
		{503, "2", "", 2 * time.Second},
		{503, "", "", noThrottle},
		{301, "2", "", noThrottle},
	} {
		got := time.Duration(noThrottle)
		if asked := throttled(c.status, http.Header{"Retry-After": {c.after}, "Date": {c.date}}, now); asked != nil {
			got = asked.After
		}
		if got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
	if err := Throttle(ErrUnknown, 503, http.Header{"Retry-After": {"1"}}); Class(err) != ErrUnknown {
		t.Errorf("a pause changes the class: %v", err)
	}
}

// A pause is kept within the call only if the request still has half of the time.
func TestKeepPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		began := time.Now()
		asked, ok := errors.AsType[*Throttled](keepPause(ctx, 3*time.Second))
		if !ok || asked.After != 3*time.Second || time.Since(began) != 0 {
			t.Errorf("a long pause: %v after %v", asked, time.Since(began))
		}
		if err := keepPause(ctx, time.Second); err != nil || time.Since(began) != time.Second {
			t.Errorf("a short pause: %v after %v", err, time.Since(began))
		}
	})
}
