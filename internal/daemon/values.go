package daemon

import (
	"errors"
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
		if _, err = time.ParseDuration(text); err != nil {
			return errors.New("give a time with its unit, such as 20s")
		}
	}
	return nil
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
	d, err := time.ParseDuration(v.text[name])
	if err != nil {
		return 0
	}
	return d
}
