package setting

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// field is the part of a configuration that a setting is bound to.
type field struct {
	parse      func(string) error
	format     func() string
	isPositive func() bool // only a duration has it

	isText bool // blanks, quotes and emptiness mean something
	isWord bool // an empty variable is a mistake: TWOK_MODE=$UNSET must not mean enforce
	isBool bool // the flag takes no value
	isList bool // the values of a repeated flag add up
}

// Parsed binds a field of any type. Its default is shown as a quoted text, unless that is empty.
func Parsed[T any](p *T, name, usage string,
	parse func(string) (T, error), format func(T) string) *Setting {
	s := &Setting{Name: name, Usage: usage}
	s.field.format = func() string { return format(*p) }
	s.field.parse = func(text string) error {
		value, err := parse(text)
		if err == nil {
			*p = value
		}
		return err
	}
	if text := s.Text(); text != "" {
		s.DefaultText = strconv.Quote(text)
	}
	return s
}

// ParsedText is Parsed for a parser that sees the text as it was given, also if it is empty, and
// whose errors name the part that is wrong.
func ParsedText[T any](p *T, name, usage string,
	parse func(string) (T, error), format func(T) string) *Setting {
	s := Parsed(p, name, usage, parse, format)
	s.field.isText = true
	return s
}

// Text binds a text.
func Text[T ~string](p *T, name, usage string) *Setting {
	return ParsedText(p, name, usage,
		func(text string) (T, error) { return T(text), nil },
		func(value T) string { return string(value) })
}

// OptionalText binds a text for which an empty value is not the same as none.
func OptionalText(p **string, name, usage string) *Setting {
	format := func(text *string) string {
		if text == nil {
			return ""
		}
		return *text
	}
	return ParsedText(p, name, usage, func(text string) (*string, error) { return &text, nil }, format)
}

// Choice binds one of two or more words, which may be given in capitals too.
func Choice[T ~string](p *T, name, usage string, choices ...T) *Setting {
	parse := func(text string) (T, error) {
		if word := T(strings.ToLower(text)); slices.Contains(choices, word) {
			return word, nil
		}
		var words []string
		for _, word := range choices {
			words = append(words, string(word))
		}
		last := len(words) - 1
		return "", fmt.Errorf("expected %s or %s", strings.Join(words[:last], ", "), words[last])
	}
	s := Parsed(p, name, usage, parse, func(word T) string { return string(word) })
	s.field.isWord = true
	return s
}

// Switch binds a choice of two words to a bool, which is true for the second one.
func Switch(p *bool, name, usage, off, on string) *Setting {
	parse := func(text string) (bool, error) {
		if !strings.EqualFold(text, off) && !strings.EqualFold(text, on) {
			return false, fmt.Errorf("expected %s or %s", off, on)
		}
		return strings.EqualFold(text, on), nil
	}
	words := map[bool]string{false: off, true: on}
	s := Parsed(p, name, usage, parse, func(is bool) string { return words[is] })
	s.field.isWord = true
	return s
}

// List binds texts with commas or line ends between them. The flag may be repeated.
func List(p *[]string, name, usage string) *Setting {
	parse := func(text string) (list []string, _ error) {
		for _, item := range strings.Split(strings.ReplaceAll(text, "\n", ","), ",") {
			item = strings.TrimSpace(item)
			if item != "" {
				list = append(list, item)
			}
		}
		return list, nil
	}
	s := ParsedText(p, name, usage, parse, func(list []string) string {
		return strings.Join(list, ",")
	})
	s.field.isList = true
	return s
}

// StrictList is List, but keeps empty items. So an empty text, as from a script's unset variable,
// is not taken for a flag that was left out.
func StrictList(p *[]string, name, usage string) *Setting {
	s := List(p, name, usage)
	s.field.parse = func(text string) error {
		*p = strings.Split(text, ",")
		for i, item := range *p {
			(*p)[i] = strings.TrimSpace(item)
		}
		return nil
	}
	return s
}

// Bool binds a flag without a value. A variable or a file may also say yes, no, on or off.
func Bool(p *bool, name, usage string) *Setting {
	s := Parsed(p, name, usage, ParseBool, strconv.FormatBool)
	s.field.isBool = true
	return s.Default(s.Text())
}

// ParseBool reads the value of a setting that is true or false.
func ParseBool(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "t", "1", "yes", "on":
		return true, nil
	case "false", "f", "0", "no", "off":
		return false, nil
	}
	return false, errors.New("expected true or false")
}

// Int binds a whole number.
func Int(p *int, name, usage string) *Setting {
	parse := func(text string) (int, error) {
		n, err := strconv.ParseInt(text, 0, 0)
		if err != nil {
			return 0, errors.New("expected an integer")
		}
		return int(n), nil
	}
	s := Parsed(p, name, usage, parse, strconv.Itoa)
	return s.Default(s.Text())
}

// Duration binds a time, as [ParseDuration] reads it.
func Duration(p *time.Duration, name, usage string) *Setting {
	s := Parsed(p, name, usage, ParseDuration, time.Duration.String)
	s.field.isPositive = func() bool { return *p > 0 }
	return s.Default(s.Text())
}
