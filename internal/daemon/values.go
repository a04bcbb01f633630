package daemon

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Kind is the type of a setting's value.
type Kind uint8

// The kinds.
const (
	Text Kind = iota
	List      // texts with commas or line ends between them
	Bool
	Int
	Duration
)

// check says whether text is a value of this kind.
func (k Kind) check(text string) (err error) {
	switch k {
	case Bool:
		if _, err = strconv.ParseBool(text); err != nil {
			return errors.New("give true or false")
		}
	case Int:
		if _, err = strconv.ParseInt(text, 0, 0); err != nil {
			return errors.New("give a whole number")
		}
	case Duration:
		_, err = ParseDuration(text)
	}
	return err
}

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
		return 0, errors.New("give a time with its unit, such as 20s, 5m, 2h or 1d")
	}
	return d, nil
}

// Values are a command's settings at one time. Each was checked against its Kind. An unknown name
// has the zero value.
type Values struct {
	text map[string]string
	set  map[string]bool
}

// IsSet says whether a setting was given, and is not merely at its default.
func (v Values) IsSet(name string) bool { return v.set[name] }

// String returns a setting as it was written.
func (v Values) String(name string) string { return v.text[name] }

// StringSlice returns a setting of the kind List.
func (v Values) StringSlice(name string) (list []string) {
	for _, s := range strings.FieldsFunc(v.text[name], func(r rune) bool {
		return r == ',' || r == '\n'
	}) {
		if s = strings.TrimSpace(s); s != "" {
			list = append(list, s)
		}
	}
	return list
}

// Bool returns a setting of the kind Bool.
func (v Values) Bool(name string) bool {
	b, err := strconv.ParseBool(v.text[name])
	return err == nil && b
}

// Int returns a setting of the kind Int.
func (v Values) Int(name string) int {
	n, err := strconv.ParseInt(v.text[name], 0, 0)
	if err != nil {
		return 0
	}
	return int(n)
}

// Duration returns a setting of the kind Duration.
func (v Values) Duration(name string) time.Duration {
	d, err := ParseDuration(v.text[name])
	if err != nil {
		return 0
	}
	return d
}
