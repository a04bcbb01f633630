package daemon

import (
	"context"
	"io"
	"net"
	"net/http"

	"twok/internal/connect"
)

// maxAnswer is far above any status.
const maxAnswer = 1 << 20

// direct uses no proxy of the environment, because that is set for the store.
var direct = &http.Transport{
	DisableKeepAlives: true,
	// net/http goes on dialling after a request has ended.
	DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, connect.Timeout)
		defer cancel()
		return connect.Dial(ctx, address)
	},
}

// Ask gets one of the [Routes] from the health listener at HOST:PORT.
func Ask(ctx context.Context, address, route string) (status int, body []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+route, nil)
	if err != nil {
		return 0, nil, err
	}
	resp, err := direct.RoundTrip(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	return resp.StatusCode, body, err
}
