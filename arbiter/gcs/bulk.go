package gcs

import (
	"net/http"

	"twok/arbiter/internal/kept"
)

// Bulk returns the service's URL, and a transport with the credentials, for other objects. It has
// connections of its own, and keeps none of the invariants of a register.
func (r *Register) Bulk() (endpoint string, _ http.RoundTripper) {
	return r.endpoint.String(), &kept.Transport{Like: r.client.Transport, Refused: r.tokens.refused,
		Authorize: func(req *http.Request) error {
			token, err := r.tokens.get(req.Context())
			if err == nil {
				token.SetAuthHeader(req)
			}
			return err
		}}
}
