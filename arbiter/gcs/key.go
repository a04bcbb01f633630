package gcs

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"
	"golang.org/x/oauth2/jwt"

	"twok/arbiter"
	"twok/arbiter/internal/cloud"
)

const (
	scope = "https://www.googleapis.com/auth/devstorage.read_write"
	// issuerTimeout ends a request for a token, because no second one is made while it hangs.
	issuerTimeout = 20 * time.Second

	checkKey = "check that the service account and its key are enabled, and this machine's clock"
	newKey   = "use the JSON file of `gcloud iam service-accounts keys create`"
)

// remark is a comment, or the fence of a block in Markdown. No line of JSON begins like that.
var remark = regexp.MustCompile("(?m)^[ \t]*(#|//|```).*")

func parseKey(text string) (*jwt.Config, error) {
	data := []byte(strings.Trim(remark.ReplaceAllString(text, ""), "' \t\r\n"))
	key, err := google.JWTConfigFromJSON(data, scope)
	if err != nil {
		return nil, fmt.Errorf("they are not a service account key (%w); %s", err, newKey)
	}
	// This signs without a request. Later a damaged key would look like a failure of the network.
	if _, err := google.JWTAccessTokenSourceWithScope(data, scope); err != nil || key.Email == "" {
		return nil, errors.New("their private_key or client_email is missing or damaged; " + newKey)
	}
	if _, err := cloud.ParseEndpoint(key.TokenURL); err != nil {
		return nil, fmt.Errorf("their token_uri: %w", err)
	}
	return key, nil
}

// issue exchanges the key for a token. The token service is reached as the store is.
func (r *Register) issue(key *jwt.Config) (*oauth2.Token, error) {
	ctx, cancel := context.WithTimeout(context.Background(), issuerTimeout)
	defer cancel()
	t := r.client.Transport()
	t.TLSHandshakeTimeout = issuerTimeout
	t.DialContext = func(_ context.Context, _, address string) (net.Conn, error) {
		return arbiter.Dial(ctx, address)
	}
	client := &http.Client{Transport: t, Timeout: issuerTimeout}
	token, err := key.TokenSource(context.WithValue(ctx, oauth2.HTTPClient, client)).Token()
	if err == nil && token.AccessToken != "" && token.Expiry.After(time.Now()) {
		return token, nil
	}
	class := arbiter.ErrUnavailable
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := refusal.Response.StatusCode
		err = fmt.Errorf("it answered %d %.200q", status, refusal.Body)
		if status >= http.StatusBadRequest && status <= http.StatusForbidden {
			class, err = arbiter.ErrForbidden, fmt.Errorf("%w; %s", err, checkKey)
		}
	} else if err == nil {
		err = errors.New("its response has no valid token")
	}
	return nil, cloud.Errorf(class, "get a token for %s from %s: %w", key.Email, key.TokenURL, err)
}
