package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"

	"twok/internal/connect"
)

// directClient uses no proxy of the environment, because that is set for the store.
var directClient = &http.Client{Transport: &http.Transport{
	DisableKeepAlives: true,
	// net/http goes on dialling after a request has ended.
	DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, connect.Timeout)
		defer cancel()
		return connect.Dial(ctx, address)
	},
}}

// FetchStatus is what the agent with this health endpoint (HOST:PORT) says of itself.
func FetchStatus(ctx context.Context, at string) (st Status, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+at+"/health", nil)
	if err != nil {
		return st, err
	}
	resp, err := directClient.Do(req)
	if err != nil {
		return st, errors.Unwrap(err) // without the URL, which is said already
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&st); err != nil || st.Role == "" {
		return st, fmt.Errorf("http://%s/health is no agent's: %s", at, resp.Status)
	}
	return st, nil
}
