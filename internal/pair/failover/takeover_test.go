package failover

import "testing"

// /health, the metrics and the manual use these words.
func TestWordsOfATakeover(t *testing.T) {
	same(t, "beside the running etcd", Takeover{Live: true}.Way(), "live")
	same(t, "with a stop", Takeover{}.Way(), "restart")
	same(t, "the name of a cause", FallbackForced.String(), "forced-claim")
	same(t, "its meaning", FallbackForced.Meaning(), "a forced claim always restarts etcd")
}
