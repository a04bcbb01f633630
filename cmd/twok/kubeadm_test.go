package main

import (
	"flag"
	"slices"
	"testing"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/kubeadm/facts"
)

// The manual of 0.5.0 turns the preference off in this way.
func TestEmptySelectorPrefersNoPods(t *testing.T) {
	flags := kubeadmInstallCommand().Flags
	i := slices.IndexFunc(flags, func(f cli.Flag) bool { return f.Names()[0] == "prefer-pods" })
	selector := flags[i].(*setting.Setting)
	parser := flag.NewFlagSet("install", flag.ContinueOnError)
	if err := selector.Apply(parser); err != nil {
		t.Fatal(err)
	}
	if err := parser.Parse([]string{"--prefer-pods", ""}); err != nil {
		t.Fatal(err)
	}
	err := setting.Set{selector}.Load(func(string) (string, bool) { return "", false })
	if err != nil || selector.Text() != facts.PreferNoPods {
		t.Errorf("the installer would store %q: %v", selector.Text(), err)
	}
}
