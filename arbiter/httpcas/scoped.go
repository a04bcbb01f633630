package httpcas

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"regexp"
	"strings"
)

// A scoped token is NAME~PROOF. The proof is derived from a token of the server's tokens file, so
// the server stores nothing for it, and it ends with that token.
var scoped = regexp.MustCompile(`^(\S+)~[A-Z2-7]{32}$`)

// ScopedToken derives a bearer token from one of a server's tokens file. It allows the key name,
// and the keys that begin with name and a dot, and nothing else.
func ScopedToken(token, name string) (string, error) {
	if err := checkKey(name); err != nil {
		return "", err
	}
	return newAccount(Bearer(token), nil).derive(name), nil
}

// MayAllow is false for a token of ScopedToken and a key outside its scope.
func MayAllow(token, key string) bool {
	m := scoped.FindStringSubmatch(token)
	return m == nil || key == m[1] || strings.HasPrefix(key, m[1]+".")
}

func (a account) derive(name string) string {
	mac := hmac.New(sha256.New, a.sum[:])
	mac.Write([]byte(name))
	return name + "~" + base32.StdEncoding.EncodeToString(mac.Sum(nil)[:20])
}

// issued says whether a scoped token was derived from this account.
func (a account) issued(token string) bool {
	m := scoped.FindStringSubmatch(token)
	return a.delegates && m != nil && hmac.Equal([]byte(token), []byte(a.derive(m[1])))
}
