package compat

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"twok/testing/lab"
)

const surfaceFile = "surface.txt"

// surface is what a program offers to scripts. Each fact begins with its kind.
type surface map[string]bool

func (s surface) add(words ...string) { s[strings.Join(words, " ")] = true }

func (s surface) lines() []string { return slices.Sorted(maps.Keys(s)) }

func readSurface(t *testing.T, dir string) surface {
	s := surface{}
	for line := range strings.Lines(string(must(os.ReadFile(filepath.Join(dir, surfaceFile)))(t))) {
		s.add(strings.TrimSpace(line))
	}
	return s
}

func writeSurface(t testing.TB, dir string, s surface) {
	write(t, filepath.Join(dir, surfaceFile), []byte(strings.Join(s.lines(), "\n")+"\n"))
}

// toured says whether only a running pair shows a fact.
func toured(fact string) bool {
	kind, _, _ := strings.Cut(fact, " ")
	return slices.Contains(
		[]string{"file", "json", "json-type", "metric", "metric-label", "route"}, kind)
}

var (
	target   = regexp.MustCompile(`(?m)^([a-z][-\w/ ]*):(?:[^=]|$)`)
	variable = regexp.MustCompile(`TWOK_[A-Z_]*[A-Z]\b`)
	option   = regexp.MustCompile(`(?m)^   (-.*?)(?:  +(.*))?$`)
	flagName = regexp.MustCompile(`(?:^|, )(--?[-\w]+)`)
	// A default in words describes, and may be described better.
	literal  = regexp.MustCompile(`\(default: (".*"|true|false|\d[\w.]*)\)(?: \[\$.*\])?$`)
	exitCode = regexp.MustCompile(`(?m)(?:^ +|[:,;] )(\d+)(?:-(\d+))? `)
	listed   = regexp.MustCompile(`(?m)^   ([a-z][-\w]*)(?:, \S+)*  `)
)

// offered is what the help of a program and the Makefile of its source offer.
func offered(t *testing.T, twok, root string) surface {
	s := surface{}
	for _, m := range target.FindAllSubmatch(must(os.ReadFile(filepath.Join(root, "Makefile")))(t), -1) {
		for _, name := range strings.Fields(string(m[1])) {
			s.add("make", name)
		}
	}
	structs := declaredStructs(t, root)
	for todo := []string{"twok"}; len(todo) > 0; todo = todo[1:] {
		help := output(t, "", slices.Concat([]string{twok}, strings.Fields(todo[0])[1:], []string{"--help"})...)
		for _, sub := range s.addHelp(todo[0], string(help)) {
			todo = append(todo, todo[0]+" "+sub)
		}
		if strings.HasPrefix(todo[0], "twok service install ") {
			s.addInstaller(todo[0], string(help), structs)
		}
	}
	return s
}

// section is the paragraph of a help that follows a title.
func section(help, title string) string {
	_, rest, _ := strings.Cut(help, title)
	rest, _, _ = strings.Cut(rest, "\n\n")
	return rest
}

// addHelp takes in the help of one command, and returns the commands below it.
func (s surface) addHelp(command, help string) (below []string) {
	s.add("command", command)
	for _, name := range variable.FindAllString(help, -1) {
		s.add("env", name)
		s.add("flag-env", command, name)
	}
	for _, o := range option.FindAllStringSubmatch(section(help, "OPTIONS:"), -1) {
		for _, name := range flagName.FindAllStringSubmatch(o[1], -1) {
			s.add("flag", command, name[1])
			if d := literal.FindStringSubmatch(o[2]); d != nil {
				s.add("default", command, name[1], d[1])
			}
		}
	}
	for _, m := range exitCode.FindAllStringSubmatch(section(help, "Exit codes"), -1) {
		from, _ := strconv.Atoi(m[1])
		to, _ := strconv.Atoi(m[2]) // 0 if this is no range
		for code := from; code <= max(from, to); code++ {
			s.add("exit", command, fmt.Sprint(code))
		}
	}
	for _, m := range listed.FindAllStringSubmatch(section(help, "Cuts:"), -1) {
		s.add("cut", command, m[1])
	}
	for _, m := range listed.FindAllStringSubmatch(section(help, "COMMANDS:"), -1) {
		below = append(below, m[1])
	}
	return below
}

// Commands, flags, defaults, variables, cuts, exit codes and make targets stay.
func TestCommandLine(t *testing.T) {
	now := offered(t, lab.Twok(t), checkout(t))
	requireAnnounced(t, slices.DeleteFunc(readSurface(t, releasedDir).lines(),
		func(fact string) bool { return toured(fact) || now[fact] }))
}

// Routes, metrics, JSON fields and the names of files stay.
func TestOutputs(t *testing.T) {
	t.Parallel()
	lab.Long(t)
	twok, root := lab.Twok(t), checkout(t)
	now, structs := offered(t, twok, root), declaredStructs(t, root)
	takeTour(t, twok, now, t.TempDir())
	for _, file := range find(t, "testdata", "*", "stored", "*", "record.json") {
		now.addJSON(t, "record", rewritten(t, file)) // with fields that come and go on a tour
	}
	promised := readSurface(t, releasedDir)
	maps.DeleteFunc(promised, func(fact string, _ bool) bool { return ofKubeadm(fact) })
	compareOutputs(t, promised, now, structs)
}

func compareOutputs(t *testing.T, released, now surface, structs []jsonStruct) {
	gone, unseen := missingOutputs(released, now, structs)
	requireAnnounced(t, gone)
	t.Logf("declared, but not shown by this tour: %q", unseen)
}
