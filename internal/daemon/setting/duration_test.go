package setting

import (
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"1d": day, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour, "2 weeks": 14 * day, "0": 0,
		"5min": 5 * time.Minute, "1h 30m": 90 * time.Minute, "500ms": time.Second / 2, "-3s": -3 * time.Second,
	} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"20", "", "1M", "1 month", "1,5h", "1 5s", "d", "999999d"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q is taken for %v", text, got)
		}
	}
}
