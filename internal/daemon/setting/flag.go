package setting

import (
	"flag"

	"github.com/urfave/cli/v2"
)

// This file makes a Setting a flag of package cli.

var _ interface {
	cli.DocGenerationSliceFlag
	cli.VisibleFlag
} = (*Setting)(nil)

// Flags returns the settings for a cli.Command.
func (set Set) Flags() (flags []cli.Flag) {
	for _, s := range set {
		flags = append(flags, s)
	}
	return flags
}

// Of returns the settings among a command's flags.
func Of(c *cli.Command) (set Set) {
	for _, f := range c.Flags {
		if s, ok := f.(*Setting); ok {
			set = append(set, s)
		}
	}
	return set
}

// Apply implements cli.Flag.
func (s *Setting) Apply(flags *flag.FlagSet) error {
	for _, name := range s.Names() {
		flags.Var(commandLine{s, name}, name, s.Usage)
	}
	return nil
}

// Names implements cli.Flag.
func (s *Setting) Names() []string { return append([]string{s.Name}, s.aliases...) }

// String is the setting's line in the help.
func (s *Setting) String() string { return cli.FlagStringer(s) }

// GetUsage implements cli.DocGenerationFlag.
func (s *Setting) GetUsage() string {
	if s.required {
		return s.Usage + " (required)"
	}
	return s.Usage
}

// TakesValue implements cli.DocGenerationFlag.
func (s *Setting) TakesValue() bool { return !s.field.isBool }

// GetValue implements cli.DocGenerationFlag.
func (s *Setting) GetValue() string { return s.Text() }

// GetDefaultText implements cli.DocGenerationFlag.
func (s *Setting) GetDefaultText() string { return s.DefaultText }

// GetEnvVars implements cli.DocGenerationFlag.
func (s *Setting) GetEnvVars() []string { return s.Variables }

// IsSliceFlag implements cli.DocGenerationSliceFlag.
func (s *Setting) IsSliceFlag() bool { return s.field.isList }

// IsVisible implements cli.VisibleFlag.
func (s *Setting) IsVisible() bool { return true }

// commandLine collects the texts of a flag. Set.Load parses them, because package flag would print
// a wrong value in full, with any password that it holds.
type commandLine struct {
	setting *Setting
	name    string
}

// noText is what cli copies from a flag to its aliases, which share one Setting here. No argument
// of a process can hold it.
const noText = "\x00"

func (c commandLine) Serialize() string { return noText }
func (c commandLine) IsBoolFlag() bool  { return c.setting.field.isBool }

func (c commandLine) String() string {
	if c.setting == nil { // package flag asks the zero value
		return ""
	}
	return c.setting.Text()
}

func (c commandLine) Set(text string) error {
	if text == noText {
		return nil
	}
	s := c.setting
	if s.field.isList && s.given.count > 0 {
		text = Unquote(s.given.text) + "," + Unquote(text)
	}
	s.given = given{text: text, origin: "--" + c.name, count: s.given.count + 1}
	return nil
}
