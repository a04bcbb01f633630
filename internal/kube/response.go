package kube

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// ReadBody reads at most limit bytes of a response, and closes it. After an error it returns what
// has arrived.
func ReadBody(resp *http.Response, limit int64) ([]byte, error) {
	defer resp.Body.Close()
	return io.ReadAll(io.LimitReader(resp.Body, limit))
}

// Status is the object in which an apiserver says why it has refused a request.
type Status struct {
	Kind    string `json:"kind"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
	Details struct {
		Name   string `json:"name"`
		Kind   string `json:"kind"`
		Causes []struct {
			Reason  string `json:"reason"`
			Field   string `json:"field"`
			Message string `json:"message"`
		} `json:"causes"`
	} `json:"details"`
}

// ParseStatus returns the zero value if body is not a Status object.
func ParseStatus(body []byte) Status {
	var s Status
	if json.Unmarshal(body, &s) != nil || s.Kind != "Status" {
		return Status{}
	}
	return s
}

// HasCause says whether one of the causes matches.
func (s Status) HasCause(matches func(reason, field, message string) bool) bool {
	for _, c := range s.Details.Causes {
		if matches(c.Reason, c.Field, c.Message) {
			return true
		}
	}
	return false
}

// StatusError is a response other than 2xx.
type StatusError struct {
	Code int
	// Message is that of the Status object, else the failed checks of /readyz, else the beginning of
	// the body.
	Message    string
	RetryAfter time.Duration // zero without that header
	Body       string
}

func (e *StatusError) Error() string {
	return fmt.Sprintf("%d %s: %s", e.Code, http.StatusText(e.Code), e.Message)
}

// StatusCode returns the code of the StatusError in err, or 0.
func StatusCode(err error) int {
	if e, ok := errors.AsType[*StatusError](err); ok {
		return e.Code
	}
	return 0
}

// Throttled says whether an overloaded apiserver has refused a request, and for how long it asks to
// be left alone, up to a limit that keeps a failover possible.
func Throttled(err error) (pause time.Duration, is bool) {
	const longest = 10 * time.Second
	if e, ok := errors.AsType[*StatusError](err); ok && e.Code == http.StatusTooManyRequests {
		return min(e.RetryAfter, longest), true
	}
	return 0, false
}

func newStatusError(resp *http.Response, body []byte) *StatusError {
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // without it there is no wait
	return &StatusError{
		Code: resp.StatusCode, Message: messageOf(body), RetryAfter: time.Duration(seconds) * time.Second,
		Body: string(body),
	}
}

func messageOf(body []byte) string {
	// Unlike ParseStatus this does not insist on the kind, because nothing is decided by the text.
	var status struct{ Message string }
	if json.Unmarshal(body, &status) == nil && status.Message != "" {
		return status.Message
	}
	var failed []string
	for _, name := range FailedChecks(body) {
		failed = append(failed, name+" failed")
	}
	text := cmp.Or(strings.Join(failed, ", "), strings.Join(strings.Fields(string(body)), " "))
	return fmt.Sprintf("%.300s", text)
}

var failedCheck = regexp.MustCompile(`(?m)^\[-\]([\w./-]{1,80}) failed`)

// FailedChecks returns the names of the failed checks in a body of /readyz or /livez, in its
// order. etcd uses the same format as an apiserver.
func FailedChecks(body []byte) (names []string) {
	for _, match := range failedCheck.FindAllSubmatch(body, -1) {
		names = append(names, string(match[1]))
	}
	return names
}
