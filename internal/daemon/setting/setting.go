package setting

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Setting is one flag of a command, bound to a field. Use a constructor such as [Text].
type Setting struct {
	Name        string
	Usage       string   // a word in backquotes names the value
	DefaultText string   // what the help gives as the default; empty: nothing
	Variables   []string // the first one that is set counts

	aliases   []string
	removable bool
	required  bool
	atStart   bool
	typed     bool
	once      string
	positive  func() error
	normalize func(string) string
	field     field

	// given holds the text that the field was set from. A reload begins with new settings and a new
	// configuration, and needs the texts of the flags and variables again.
	given given
}

// given is a text for a setting. The zero value means that the setting has its default.
type given struct {
	text   string
	origin string // for messages: "--mode", "TWOK_MODE" or "the setting mode"
	count  int    // how often the command line has the flag
}

// Alias adds another name for the flag.
func (s *Setting) Alias(name string) *Setting {
	s.aliases = append(s.aliases, name)
	return s
}

// Default describes the default in words, where the field's value does not show it.
func (s *Setting) Default(text string) *Setting {
	s.DefaultText = text
	return s
}

// Required marks a setting without which the command cannot work.
func (s *Setting) Required() *Setting {
	s.required = true
	return s
}

// Optional takes Required back.
func (s *Setting) Optional() *Setting {
	s.required = false
	return s
}

// AtStart marks a setting that a reload cannot change, because it names an open resource.
func (s *Setting) AtStart() *Setting {
	s.atStart = true
	return s
}

// Typed marks a flag that has no variable and no file, because it overrides a refusal, answers a
// question, or changes what the command does. What was stored long ago must not do that.
func (s *Setting) Typed() *Setting {
	s.typed = true
	return s
}

// Once refuses a flag that is repeated, where people may expect the values to add up. instead says
// what to give.
func (s *Setting) Once(instead string) *Setting {
	s.once = instead
	return s
}

// Normalize has each text put into its usual form before it is parsed.
func (s *Setting) Normalize(normalize func(string) string) *Setting {
	s.normalize = normalize
	return s
}

// Positive refuses a duration that is given as zero or less.
func (s *Setting) Positive() *Setting {
	s.positive = func() error {
		if s.field.isPositive() {
			return nil
		}
		return fmt.Errorf("--%s is %s: it must be positive", s.Name, s.Text())
	}
	return s
}

// IsTyped says whether the setting was marked by Typed.
func (s *Setting) IsTyped() bool { return s.typed }

// IsMissing says whether a required setting has no value.
func (s *Setting) IsMissing() bool { return s.required && s.Text() == "" }

// IsSet says whether the setting was given, and is not merely at its default.
func (s *Setting) IsSet() bool { return s.given.origin != "" }

// Origin says where the setting was given, such as "TWOK_MODE".
func (s *Setting) Origin() string { return s.given.origin }

// Text is the field's value, in a form that the setting would take.
func (s *Setting) Text() string {
	if s.isRemoved() {
		return ""
	}
	return s.field.format()
}

// Removable lets an empty text stand for no value at all, for a command that stores settings.
func (s *Setting) Removable() *Setting {
	s.removable = true
	return s
}

func (s *Setting) isRemoved() bool { return s.removable && s.IsSet() && s.given.text == "" }

// Offer sets the field from a text, unless the setting was given already.
func (s *Setting) Offer(origin, text string) error {
	if s.IsSet() {
		return nil
	}
	return s.Override(origin, text)
}

// Override sets the field from a text, even if the setting was given already.
func (s *Setting) Override(origin, text string) error {
	s.given = given{text: Unquote(text), origin: origin}
	return s.parse()
}

// normalized is the given text as it is parsed. Only a plain text keeps its blanks and quotes.
func (s *Setting) normalized() string {
	switch {
	case s.normalize != nil:
		return s.normalize(Unquote(s.given.text))
	case s.field.isText:
		return s.given.text
	}
	return Unquote(s.given.text)
}

// maxValue leaves room for a list of a thousand servers.
const maxValue = 64 << 10

// encodedKey is JSON or PEM in base64, as Terraform and many CI systems hand out a key.
var encodedKey = regexp.MustCompile(`^(ew[o0]|eyJ|LS0tLS1)[\w+/=\s-]{200,}$`)

// RefusePEM keeps a key out of errors and logs, which would repeat it as a path that is not found.
func RefusePEM(origin, text string) error {
	if strings.Contains(text, "-----BEGIN ") || encodedKey.MatchString(text) {
		return fmt.Errorf("%s contains a key or certificate: pass the path of its file", origin)
	}
	return nil
}

func (s *Setting) parse() error {
	if s.once != "" && s.given.count > 1 {
		return fmt.Errorf("%s is given twice: pass %s", s.given.origin, s.once)
	}
	if s.isRemoved() {
		return nil
	}
	if len(s.given.text) > maxValue {
		return fmt.Errorf("%s is longer than %d KiB, the limit for a value", s.given.origin, maxValue>>10)
	}
	if err := RefusePEM(s.given.origin, s.given.text); err != nil {
		return err
	}
	err := s.field.parse(s.normalized())
	switch {
	case err == nil && s.positive != nil:
		return s.positive()
	case err == nil:
		return nil
	case s.field.isText, strings.Contains(s.given.text, "@"): // a list, or perhaps a password
		return fmt.Errorf("%s: %w", s.given.origin, err)
	}
	return fmt.Errorf("%s is %q: %w", s.given.origin, Abbreviate(s.given.text), err)
}

// Abbreviate returns as much of a value as a message should repeat.
func Abbreviate(text string) string {
	const maxBytes = 100
	if len(text) <= maxBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxBytes], "") + "…"
}

// Unquote removes blanks, and the quotes that `docker --env-file` and files of settings keep.
func Unquote(text string) string {
	text = strings.TrimSpace(text)
	if n := len(text); n >= 2 && text[0] == text[n-1] && strings.Contains(`"'`, text[:1]) {
		return text[1 : n-1]
	}
	return text
}

// Variable is the environment variable for a name: TWOK_DATA_DIR for data-dir.
func Variable(name string) string {
	return "TWOK_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// Set holds the settings of one command.
type Set []*Setting

// Named returns the setting with this name or alias, or nil.
func (set Set) Named(name string) *Setting {
	for _, s := range set {
		if slices.Contains(s.Names(), name) {
			return s
		}
	}
	return nil
}

// Load sets the fields from the flags that were parsed, and from the variables of the others.
// lookup is os.LookupEnv.
func (set Set) Load(lookup func(string) (string, bool)) error {
	for _, s := range set {
		for _, name := range s.Variables {
			text, found := lookup(name)
			text = Unquote(text) // also the CR of a file from Windows that a shell has read
			// An empty variable removes the default of a text. It means nothing for a number.
			if found && !s.IsSet() && (text != "" || s.field.isText || s.field.isWord) {
				s.given = given{text: text, origin: name}
			}
		}
	}
	return set.parse()
}

// Repeat gives new settings what flags and variables have given to earlier ones of the same
// command.
func (set Set) Repeat(earlier Set) error {
	for i, s := range set {
		s.given = earlier[i].given
	}
	return set.parse()
}

func (set Set) parse() error {
	for _, s := range set {
		if !s.IsSet() {
			continue
		}
		if err := s.parse(); err != nil {
			return err
		}
	}
	return nil
}

// OfferFiles offers each setting its file, as [ReadDir] returns them. Other files are ignored.
func (set Set) OfferFiles(files map[string]string) error {
	var errs []error
	for _, s := range set {
		for _, name := range s.Names() {
			if text, found := files[name]; found && !s.typed {
				errs = append(errs, s.Offer("the setting "+name, text))
			}
		}
	}
	return errors.Join(errs...)
}

// Change is a setting whose value differs between two loads.
type Change struct {
	Name, From, To string
	AtStart        bool
}

// Changes lists how these settings differ from earlier ones of the same command.
func (set Set) Changes(earlier Set) (changes []Change) {
	for i, s := range set {
		if old := earlier[i]; old.Text() != s.Text() {
			changes = append(changes, Change{s.Name, old.Text(), s.Text(), s.atStart})
		}
	}
	return changes
}

// DroppedLogins returns the origins of the URLs whose user and password are not used.
func (set Set) DroppedLogins() (origins []string) {
	for _, s := range set {
		if strings.Contains(s.given.text, "@") && !strings.Contains(s.normalized(), "@") {
			origins = append(origins, s.given.origin)
		}
	}
	return origins
}
