package setting

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// longUnits are the spellings of units that time.ParseDuration lacks, as systemd has them.
var longUnits = map[string]time.Duration{
	"sec": time.Second, "second": time.Second, "min": time.Minute, "minute": time.Minute,
	"hr": time.Hour, "hour": time.Hour, "d": 24 * time.Hour, "day": 24 * time.Hour,
	"w": 7 * 24 * time.Hour, "week": 7 * 24 * time.Hour,
}

var amount = regexp.MustCompile(`([0-9.]+) *([a-z]+) *`)

// ParseDuration is time.ParseDuration that also takes days, weeks and blanks: "1d", "2 hours".
func ParseDuration(text string) (time.Duration, error) {
	short := amount.ReplaceAllStringFunc(strings.TrimSpace(text), func(part string) string {
		m := amount.FindStringSubmatch(part)
		unit, long := longUnits[m[2]]
		if !long && len(m[2]) > 2 { // "ds" is no plural
			unit, long = longUnits[strings.TrimSuffix(m[2], "s")]
		}
		n, err := strconv.ParseFloat(m[1], 64)
		if !long || err != nil {
			return m[1] + m[2]
		}
		return strconv.FormatFloat(n*unit.Seconds(), 'f', -1, 64) + "s"
	})
	d, err := time.ParseDuration(short)
	if _, number := strconv.ParseFloat(short, 64); err != nil && number == nil {
		return 0, errors.New("it needs a unit, such as 20s")
	} else if err != nil {
		return 0, errors.New("expected a duration with a unit, such as 20s, 5m, 2h or 1d")
	}
	return d, nil
}
