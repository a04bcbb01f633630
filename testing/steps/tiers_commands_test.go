package steps_test

import (
	"regexp"
	"slices"
	"strings"

	"twok/testing/steps"
)

// command is one run of Go tests in a step.
type command struct {
	line       string
	env, flags map[string]string
}

var (
	shellWord  = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s;])+`)
	assignment = regexp.MustCompile(`^([A-Z0-9_]+)=(.*)`)
	unquote    = strings.NewReplacer(`'`, "", `"`, "").Replace
)

// commandsOf finds the runs of tests in a recipe.
func commandsOf(recipe string) (all []command) {
	for line := range strings.Lines(recipe) {
		words := shellWord.FindAllString(line, -1)
		c := parseCommand(line, words)
		switch {
		case c.has("c"), c.has("build"):
		case strings.Contains(line, "go test "):
			all = append(all, c)
		case strings.Contains(line, "go run ./testing/tools/maketest"):
			if strings.Count(line, " ./") == 1 {
				c.line += " ./..."
			}
			all = append(all, c)
		}
	}
	return all
}

// parseCommand takes the word after a flag for its value. Nothing reads that of a boolean flag.
func parseCommand(line string, words []string) command {
	c := command{line, map[string]string{}, map[string]string{}}
	for i, word := range words {
		if m := assignment.FindStringSubmatch(word); m != nil {
			c.env[m[1]] = unquote(m[2])
		}
		if flag, isFlag := strings.CutPrefix(word, "-"); isFlag {
			name, value, hasValue := strings.Cut(flag, "=")
			if !hasValue && i+1 < len(words) {
				value = words[i+1]
			}
			c.flags[name] = unquote(value)
		}
	}
	return c
}

func (c command) has(flag string) bool {
	_, given := c.flags[flag]
	return given
}

// selects says whether the command would call the test.
func (c command) selects(f *function) bool {
	if !steps.NamesPackage(c.line, f.file.dir) || !f.file.isBuiltWith(c.flags["tags"]) {
		return false
	}
	name := f.Name.Name
	if strings.HasPrefix(name, "Fuzz") {
		return c.has("fuzz") && regexp.MustCompile(c.flags["fuzz"]).MatchString(name)
	}
	return matchesTest(c.flags["run"], name) && !(c.has("skip") && matchesTest(c.flags["skip"], name))
}

// subtests are the parts of a pattern from a slash to the next alternative.
var subtests = regexp.MustCompile(`/(\([^)]*\)|[^|])*`)

func matchesTest(pattern, name string) bool {
	return regexp.MustCompile(subtests.ReplaceAllString(pattern, "")).MatchString(name)
}

var group = regexp.MustCompile(`\(([^()]*)\)`)

// alternatives multiplies out the groups of a pattern.
func alternatives(pattern string) (all []string) {
	at := group.FindStringSubmatchIndex(pattern)
	if at == nil {
		return strings.Split(pattern, "|")
	}
	for choice := range strings.SplitSeq(pattern[at[2]:at[3]], "|") {
		all = append(all, alternatives(pattern[:at[0]]+choice+pattern[at[1]:])...)
	}
	return all
}

// staleNames are the parts of -run and -bench that name no function, as after a renaming.
func (s *source) staleNames(c command) (stale []string) {
	for flag, prefix := range map[string]string{"run": "Test", "bench": "Benchmark"} {
		for _, pattern := range alternatives(subtests.ReplaceAllString(c.flags[flag], "")) {
			found := pattern == "" || pattern == "^$"
			for _, namesakes := range s.functions {
				found = found || slices.ContainsFunc(namesakes, func(f *function) bool {
					return strings.HasPrefix(f.Name.Name, prefix) &&
						steps.NamesPackage(c.line, f.file.dir) && matchesTest(pattern, f.Name.Name)
				})
			}
			if !found {
				stale = append(stale, pattern)
			}
		}
	}
	return stale
}
