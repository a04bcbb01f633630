package api

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"

	"twok/internal/connect"
)

// readMetrics reads /metrics at a client port, which needs no login.
func readMetrics[T Links | int64](ctx context.Context, d *Dialer, clientURL string,
	parse func(io.Reader) (T, error)) (result T, err error) {
	url := strings.TrimSuffix(clientURL, "/") + "/metrics"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return result, err
	}
	t := &http.Transport{
		TLSClientConfig: WithRoots(d.ClientTLS, d.ClientRoots), DisableKeepAlives: true,
		DialContext:         (&net.Dialer{Timeout: connect.Timeout}).DialContext,
		TLSHandshakeTimeout: connect.Timeout,
	}
	resp, err := t.RoundTrip(req)
	if err != nil {
		return result, fmt.Errorf("%s: %w", url, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return result, fmt.Errorf("%s: %s", url, resp.Status)
	}
	result, err = parse(resp.Body)
	if err != nil {
		return result, fmt.Errorf("%s: %w", url, err)
	}
	return result, nil
}

// Keys is how many keys a member has. A range that counts them would hold up its writes.
func (d *Dialer) Keys(ctx context.Context, clientURL string) (int64, error) {
	return readMetrics(ctx, d, clientURL, parseKeys)
}

func parseKeys(metrics io.Reader) (int64, error) {
	const series = "etcd_debugging_mvcc_keys_total "
	lines := bufio.NewScanner(metrics)
	for lines.Scan() {
		if value, found := strings.CutPrefix(lines.Text(), series); found {
			keys, err := strconv.ParseFloat(value, 64)
			return int64(keys), err
		}
	}
	return 0, cmp.Or(lines.Err(), errors.New("there is no "+strings.TrimSpace(series)))
}
