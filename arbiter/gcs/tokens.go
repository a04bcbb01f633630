package gcs

import (
	"context"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/jwt"

	"twok/arbiter"
	"twok/arbiter/internal/cloud"
)

// renewInterval is the least time between two renewals while there is a token.
const renewInterval = 10 * time.Second

// tokens has an access token ready before a call needs it. The library alone renews a token when it
// has expired, within the call, and that call may be the claim.
type tokens struct {
	read  func() (string, error)
	issue func(*jwt.Config) (*oauth2.Token, error)

	mu      sync.Mutex // also for the fields of each login
	current *login
}

// login is one key with its token. A new key starts anew, so that a wrong one shows at once.
type login struct {
	text    string
	key     *jwt.Config
	token   *oauth2.Token // the last good one, or nil
	renewAt time.Time
	askedAt time.Time
	renewal *renewal // under way, or nil
}

// renewal belongs to no call, so no deadline of a call ends it.
type renewal struct {
	done  chan struct{}
	token *oauth2.Token
	err   error
}

// load returns the login of the key as it is now.
func (t *tokens) load() (*login, error) {
	text, err := t.read()
	if err != nil {
		return nil, cloud.Errorf(arbiter.ErrMisconfigured, "the credentials: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil || t.current.text != text {
		key, err := parseKey(text)
		if err != nil {
			return nil, cloud.Errorf(arbiter.ErrMisconfigured, "the credentials: %w", err)
		}
		t.current = &login{text: text, key: key}
	}
	return t.current, nil
}

func (t *tokens) get(ctx context.Context) (*oauth2.Token, error) {
	l, err := t.load()
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	token, valid := l.token, l.token.Valid()
	due := time.Now().After(l.renewAt) && time.Since(l.askedAt) >= renewInterval
	if l.renewal == nil && (!valid || due) {
		l.renewal, l.askedAt = &renewal{done: make(chan struct{})}, time.Now()
		go t.renew(l, l.renewal)
	}
	r := l.renewal
	t.mu.Unlock()
	if valid {
		return token, nil
	}
	select {
	case <-r.done:
		return r.token, r.err
	case <-ctx.Done():
		return nil, cloud.Errorf(arbiter.ErrUnavailable, "%s has not issued a token yet (%w): %w",
			l.key.TokenURL, arbiter.ErrPending, ctx.Err())
	}
}

func (t *tokens) renew(l *login, r *renewal) {
	r.token, r.err = t.issue(l.key)
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.err == nil {
		l.token, l.renewAt = r.token, time.Now().Add(time.Until(r.token.Expiry)/2)
	}
	l.renewal = nil
	close(r.done)
}

// refused notes that the store has refused the token, which makes a renewal due.
func (t *tokens) refused() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current.renewAt = time.Time{}
}
