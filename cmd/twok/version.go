package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/release"
	"twok/internal/ui"
)

// build is what a binary knows of itself.
type build struct {
	Version  string   `json:"version"`
	Commit   string   `json:"commit"`   // empty: not built from a checkout
	Time     string   `json:"time"`     // of the commit
	Modified bool     `json:"modified"` // built with uncommitted changes
	Go       string   `json:"go"`
	OS       string   `json:"os"`
	Arch     string   `json:"arch"`
	Etcd     []string `json:"etcd"` // release lines that this version knows
}

func thisBuild() build {
	b := build{Version: release.Version, Commit: release.Commit, Time: release.Time,
		Modified: release.Modified == "true", Go: runtime.Version(), OS: runtime.GOOS,
		Arch: runtime.GOARCH, Etcd: []string{"3.5", "3.6", "3.7"}}
	if bi, ok := debug.ReadBuildInfo(); ok {
		for _, s := range bi.Settings {
			switch s.Key {
			case "vcs.revision":
				b.Commit = s.Value
			case "vcs.time":
				b.Time = s.Value
			case "vcs.modified":
				b.Modified = s.Value == "true"
			}
		}
	}
	return b
}

func versionCommand() *cli.Command {
	return newCommand(&versionOptions{}, &cli.Command{
		Name:  "version",
		Usage: "print the version",
	})
}

type versionOptions struct{ json bool }

func (o *versionOptions) settings() setting.Set {
	return setting.Set{setting.Bool(&o.json, "json",
		"print one JSON object {version, commit, time, modified, go, os, arch, etcd}")}
}

func (o *versionOptions) run(c *cli.Context) error {
	b := thisBuild()
	if o.json {
		return ui.PrintJSON(c.App.Writer, b)
	}
	_, err := fmt.Fprintln(c.App.Writer, b)
	return err
}

// String is one line for people.
func (b build) String() string {
	s := "twok " + b.Version
	switch {
	case b.Commit == "":
		s += ", commit not known"
	default:
		s += fmt.Sprintf(", commit %.12s of %.10s", b.Commit, b.Time)
	}
	if b.Modified {
		s += " with changes"
	}
	return fmt.Sprintf("%s, %s, %s/%s", s, b.Go, b.OS, b.Arch)
}
