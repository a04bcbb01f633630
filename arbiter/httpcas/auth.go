package httpcas

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"
)

// Basic returns the Authorization header for a user and password (RFC 7617).
func Basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// Bearer returns the Authorization header for a token (RFC 6750).
func Bearer(token string) string { return "Bearer " + token }

// Accounts says who may use a Server. One file has a USER:PASSWORD on each line, another a token on
// each line. These may use every key. A third file has accounts that are limited to some keys:
//
//	my-pair,other-pair token TOKEN
//	team-a/* user USER:PASSWORD
//
// A name also allows its scratch registers, NAME.probe.*. A name that ends in * allows every key
// that begins like it. Empty lines, lines that begin with #, and blanks around a secret do not
// count. A changed file is read again. While a file cannot be read, every request is refused.
type Accounts struct {
	files [3]string // users, tokens, access

	mu      sync.Mutex
	read    [3]stamp
	allowed []account
	err     error
}

type stamp struct {
	at   time.Time
	size int64
}

type account struct {
	sum   [sha256.Size]byte // of the Authorization header
	bare  [sha256.Size]byte // of that header without what people paste around a secret
	names []string
	// delegates says that tokens may be derived from it: see ScopedToken.
	delegates bool
}

// NewAccounts reads the files; "" means no such file. No account at all is an error.
func NewAccounts(usersFile, tokensFile string) (*Accounts, error) {
	return NewLimitedAccounts(usersFile, tokensFile, "")
}

// NewLimitedAccounts is NewAccounts with the file of limited accounts.
func NewLimitedAccounts(usersFile, tokensFile, accessFile string) (*Accounts, error) {
	a := &Accounts{files: [3]string{usersFile, tokensFile, accessFile}}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refresh()
	return a, a.err
}

// refresh reads the files if they changed. Under mu.
func (a *Accounts) refresh() {
	var now [3]stamp
	for i, name := range a.files {
		if name == "" {
			continue
		}
		fi, err := os.Stat(name)
		if err != nil {
			a.read = [3]stamp{}
			a.err = fmt.Errorf("the accounts: %w", err)
			return
		}
		now[i] = stamp{fi.ModTime(), fi.Size()}
	}
	if now == a.read && a.err == nil && a.allowed != nil {
		return
	}
	a.read = now
	a.allowed, a.err = readAccounts(a.files)
	if a.err != nil {
		a.err = fmt.Errorf("the accounts: %w", a.err)
	}
}

// check returns nil if the request's credentials allow the key, errWho for unknown credentials, and
// errNotYours for known ones that do not allow it.
func (a *Accounts) check(r *http.Request, key string) error {
	a.mu.Lock()
	a.refresh()
	allowed, err := a.allowed, a.err
	a.mu.Unlock()
	if err != nil {
		return err
	}
	asker := newAccount(r.Header.Get("Authorization"), nil)
	_, secret := credentials(r.Header.Get("Authorization"))
	var known, nearly, may bool
	for _, other := range allowed {
		same := subtle.ConstantTimeCompare(asker.sum[:], other.sum[:]) == 1
		derived := other.issued(secret)
		known = known || same || derived
		may = may || same && other.allows(key) || derived && MayAllow(secret, key)
		nearly = subtle.ConstantTimeCompare(asker.bare[:], other.bare[:]) == 1 || nearly
	}
	switch {
	case may:
		return nil
	case known:
		return errNotYours
	case nearly:
		return errPasted
	}
	return errWho
}

var (
	errWho = errors.New("authentication required: send a user and password, or a token, " +
		"that the arbiter accepts")
	errPasted = errors.New("the secret differs from the arbiter's only by quotes or the word " +
		"Bearer: remove them from the file that has them")
	errNotYours = errors.New("this account is limited to other names")
)

// Require makes the server answer 401 to anyone who has no account in a, except on /healthz. Call
// it before the server serves.
func (s *Server) Require(a *Accounts) { s.accounts = a }

// permitted says whether the request may go on. If not, it has sent the refusal.
func (s *Server) permitted(w http.ResponseWriter, r *http.Request, key string) bool {
	if s.accounts == nil {
		return true
	}
	switch err := s.accounts.check(r, key); {
	case errors.Is(err, errNotYours):
		refuse(w, http.StatusForbidden, err.Error())
	case errors.Is(err, errWho), errors.Is(err, errPasted):
		w.Header().Add("WWW-Authenticate", `Basic realm="twok arbiter"`)
		w.Header().Add("WWW-Authenticate", `Bearer realm="twok arbiter"`)
		refuse(w, http.StatusUnauthorized, err.Error())
	case err != nil:
		w.Header().Set(HeaderApplied, "no")
		refuse(w, http.StatusServiceUnavailable, "the arbiter cannot read its accounts; "+
			"see its log for the cause")
		s.complain(err)
	default:
		return true
	}
	return false
}

// complain logs at most one error a minute.
func (s *Server) complain(err error) {
	s.complaint.Lock()
	defer s.complaint.Unlock()
	if s.errorLog != nil && time.Since(s.complained) > time.Minute {
		s.complained = time.Now()
		s.errorLog.Print(err)
	}
}
