package roundtrip

import (
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

func TestTimeout(t *testing.T) {
	const miss = -1
	far := slices.Repeat([]time.Duration{Far}, 8)
	for _, c := range []struct {
		name    string
		answers []time.Duration
		want    time.Duration
	}{
		{"nothing is known", nil, time.Second},
		{"a LAN", []time.Duration{ms}, time.Second},
		{"two cities", []time.Duration{40 * ms}, time.Second},
		{"100 ms", []time.Duration{100 * ms}, 2100 * ms},
		{"far", far, 2700 * ms},
		{"an overloaded server", []time.Duration{2 * time.Second}, 2700 * ms},
		{"late answers on a LAN", []time.Duration{ms, 900 * ms, 900 * ms}, time.Second},
		{"a server on a LAN has failed", []time.Duration{ms, miss, miss}, time.Second},
		{"no answer has come in time", []time.Duration{miss}, 2700 * ms},
		{"a server on a LAN was down at first", []time.Duration{miss, ms}, time.Second},
		{"the route has changed", append([]time.Duration{ms}, far...), 2700 * ms},
	} {
		var m Meter
		for _, took := range c.answers {
			if took == miss {
				m.Miss()
			} else {
				m.Add(took)
			}
		}
		if got := m.Timeout(time.Second); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
