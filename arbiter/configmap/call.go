package configmap

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strings"
	"time"

	"twok/arbiter"
	"twok/arbiter/internal/once"
	"twok/internal/kube"
)

// maxBody is above what the apiserver sends: a ConfigMap has at most 1 MiB, and each byte at most
// six in JSON.
const maxBody = 8 << 20

// answer is what came back for one request.
type answer struct {
	outcome
	body    []byte
	bodyErr error
	header  http.Header
}

// send makes one request and classifies what came of it.
func (r *Register) send(ctx context.Context, method string, body []byte) (answer, classification) {
	a := answer{outcome: outcome{method: method, name: r.name}}
	r.exchange(ctx, &a, body)
	if a.code != 0 {
		a.status = kube.ParseStatus(a.body)
	}
	return a, classify(a.outcome)
}

func (r *Register) exchange(ctx context.Context, a *answer, body []byte) {
	// The slots limit how many calls wait for a credential plugin.
	select {
	case r.slots <- struct{}{}:
	case <-ctx.Done():
		a.err = fmt.Errorf("earlier calls are still waiting for the credential plugin (%w): %w",
			arbiter.ErrPending, ctx.Err())
		return
	}
	acc, err := r.access()
	if err != nil {
		<-r.slots
		a.err = err
		return
	}
	trip := once.New(&r.sender, once.Transport(acc.Transport())) // R1
	rt, err := acc.RoundTripper(trip)
	if err != nil {
		<-r.slots
		a.err = err
		return
	}
	req, err := r.request(ctx, acc.Base, a.method, body)
	if err != nil {
		<-r.slots
		a.err = err
		return
	}
	outer := make(chan error, 1)
	go func() {
		_, err := rt.RoundTrip(req)
		outer <- err
		<-r.slots
	}()
	select {
	case <-trip.Done():
	case err := <-outer:
		if trip.Close() { // the transport was not asked: no credentials
			a.err = err
			return
		}
	case <-ctx.Done():
		if trip.Close() {
			a.err = fmt.Errorf("waiting for the credential plugin (%w): %w",
				arbiter.ErrPending, ctx.Err())
			return
		}
	}
	<-trip.Done() // the transport obeys the context
	sent := trip.Outcome()
	a.entered = true
	a.connected = sent.Connected
	a.err = sent.Err
	if sent.Err == nil {
		a.code = sent.Response.StatusCode
		a.header = sent.Response.Header
		a.body, a.bodyErr = kube.ReadBody(sent.Response, maxBody)
	}
}

// access loads the kubeconfig again, and fails if it names another server than at first.
func (r *Register) access() (kube.Access, error) {
	a, err := kube.Load(r.kubeconfig)
	if err == nil && a.Server() != r.server {
		err = &kube.ConfigError{Err: fmt.Errorf(
			"the kubeconfig points to the server %s, but originally pointed to %s: that would be another "+
				"arbiter; restore the kubeconfig, or restart twok if the record belongs on the new server",
			a.Server(), r.server)}
	}
	return a, err
}

func (r *Register) request(ctx context.Context, base *url.URL, method string,
	body []byte) (*http.Request, error) {
	u := base.JoinPath("api", "v1", "namespaces", r.namespace, "configmaps")
	if method != post {
		u = u.JoinPath(r.name)
	}
	if method != get {
		q := url.Values{"fieldManager": {"twok"}}
		if end, ok := ctx.Deadline(); ok {
			// A whole second more, so that the client's own deadline comes first.
			q.Set("timeout", fmt.Sprintf("%.0fs", max(math.Ceil(time.Until(end).Seconds()), 0)+1))
		}
		u.RawQuery = q.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "application/json")
	switch method {
	case get:
		req.Body = nil
		req.ContentLength = 0
	case patch:
		req.Header.Set("Content-Type", "application/merge-patch+json")
	case post:
		req.Header.Set("Content-Type", "application/json")
	}
	return req, nil
}

// describe says what happened and what to do.
func (a answer) describe(c classification) error {
	var text string
	switch {
	case a.code != 0:
		text = fmt.Sprintf("%s answered %d %s", a.method, a.code, http.StatusText(a.code))
		start := strings.ToValidUTF8(string(a.body[:min(len(a.body), 160)]), "?")
		if a.status.Message != "" {
			text += fmt.Sprintf(" (%s: %.300q)", a.status.Reason, a.status.Message)
		} else if body := strings.Join(strings.Fields(start), " "); body != "" && a.code >= 300 {
			text += fmt.Sprintf(" (%q)", body)
		}
	case a.connected:
		text = a.method + ": no answer"
	default:
		text = a.method + ": nothing was sent"
	}
	if c.remedy != "" {
		text += "; " + c.remedy
	}
	if a.err != nil {
		return fmt.Errorf("%s: %w", text, a.err)
	}
	return arbiter.Throttle(errors.New(text), a.code, a.header)
}

func (a answer) refuseCached() error {
	if age := a.header.Get("Age"); age != "" {
		return fmt.Errorf("a cache answered (Age: %s); the API server must be reached directly", age)
	}
	return nil
}
