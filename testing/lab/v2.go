package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// PutV2 writes a key through the v2 API of etcd 3.5, as Patroni's `etcd:` section does: with a TTL,
// which outlasts the test. Its value is its name.
func PutV2(ctx context.Context, clientURL, key string) error {
	return callV2(ctx, http.MethodPut, clientURL, key, "ttl=3600&value="+key)
}

// CheckV2 says why a member lacks one of the keys that [PutV2] has written.
func CheckV2(ctx context.Context, clientURL string, keys []string) error {
	for _, key := range keys {
		if err := callV2(ctx, http.MethodGet, clientURL, key, "quorum=true"); err != nil {
			return err
		}
	}
	return nil
}

func callV2(ctx context.Context, method, clientURL, key, query string) error {
	url := clientURL + "/v2/keys/" + key + "?" + query
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return err
	}
	req.Close = true // the member may be restarted before the next call
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var answer struct {
		Message string
		Node    struct {
			Value string
			TTL   int
		}
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return fmt.Errorf("%s %s: %s: %w", method, url, resp.Status, err)
	}
	if answer.Node.Value != key || answer.Node.TTL == 0 {
		return fmt.Errorf("%s %s: %s: %+v", method, url, resp.Status, answer)
	}
	return nil
}
