package arbiter

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// Throttled is in the chain of an error if the store has asked for fewer requests. It is no class:
// the error's class still says whether a swap may have been applied. Find it with errors.As.
type Throttled struct {
	// After is how long the store wants no such request. 0: it did not say.
	After time.Duration
}

func (t *Throttled) Error() string {
	if t.After <= 0 {
		return "try again later"
	}
	return fmt.Sprintf("try again in %v", (t.After + time.Second - 1).Truncate(time.Second))
}

// Throttle adds Throttled to the error for an HTTP answer that asks for fewer requests: a 429, or a
// 503 with Retry-After. For any other answer it returns err as it is.
func Throttle(err error, status int, header http.Header) error {
	if t := throttled(status, header, time.Now()); t != nil {
		return fmt.Errorf("%w; %w", err, t)
	}
	return err
}

// throttled returns nil for an answer that does not ask for fewer requests.
func throttled(status int, header http.Header, now time.Time) *Throttled {
	after, said := retryAfter(header, now)
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable && said {
		return &Throttled{After: after}
	}
	return nil
}

// retryAfter reads Retry-After, which is seconds or a date (RFC 9110, 10.2.3). A date is compared
// with the answer's own Date, because the store's clock may differ from this machine's.
func retryAfter(header http.Header, now time.Time) (after time.Duration, said bool) {
	text := header.Get("Retry-After")
	// For a number that is too large, ParseUint returns the largest one.
	if s, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(s) * time.Second, true
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0, false
	}
	if date, err := http.ParseTime(header.Get("Date")); err == nil {
		now = date
	}
	return max(at.Sub(now), 0), true
}
