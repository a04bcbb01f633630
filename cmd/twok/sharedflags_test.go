package main

import (
	"flag"

	"github.com/urfave/cli/v2"
)

// Package cli has one --help and one --version for the whole process, and writes to them whenever it
// parses a command line. The tests run several commands at once, so each parse gets a copy.
func init() {
	cli.HelpFlag = copiedFlag{cli.HelpFlag.(*cli.BoolFlag)}
	cli.VersionFlag = copiedFlag{cli.VersionFlag.(*cli.BoolFlag)}
}

type copiedFlag struct{ *cli.BoolFlag }

func (f copiedFlag) Apply(set *flag.FlagSet) error {
	own := *f.BoolFlag
	return own.Apply(set)
}
