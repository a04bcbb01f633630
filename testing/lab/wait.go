package lab

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// WaitTimeout is the timeout of every wait. It only ends a test that hangs: nothing takes a tenth of
// it, even on a busy machine.
const WaitTimeout = 3 * time.Minute

// Context returns a context that expires after WaitTimeout.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), WaitTimeout)
	t.Cleanup(cancel)
	return ctx
}

// Until waits until ok. what completes the sentence "it did not happen that …".
func Until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(WaitTimeout); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("within %s it did not happen that %s", WaitTimeout, what)
		}
	}
}

// Eventually calls f until it succeeds. Each attempt has a timeout of two seconds.
func Eventually(t testing.TB, what string, f func(context.Context) error) {
	t.Helper()
	err := Retry(Context(t), what, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		return f(ctx)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Retry is Eventually for programs that are not tests: it calls f until it succeeds or ctx ends.
// The error begins with what, and wraps the error of the last attempt that ctx did not cut short.
func Retry(ctx context.Context, what string, f func(context.Context) error) error {
	var cause error
	for {
		err := f(ctx)
		if err == nil {
			return nil
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w: %w", what, ctx.Err(), cause)
		case <-time.After(20 * time.Millisecond):
		}
	}
}
