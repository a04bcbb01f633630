package main

import (
	"bytes"
	"strings"
	"time"
)

// result is what a package's tests did. Subtests do not count.
type result struct {
	passed, failed, skipped int
	cpu                     time.Duration
	output                  []byte // what is worth reading: all that failed tests said
}

// read understands the output of a test program with -test.v. Each line belongs to the test that
// the last line "=== RUN", "=== CONT" or "=== NAME" names, until that test's verdict.
func read(text []byte, failed bool) result {
	var r result
	said := map[string][]byte{} // by test, without subtests
	bad := map[string]bool{}
	order := []string{}
	current := ""
	for line := range bytes.Lines(text) {
		word := strings.Fields(string(line))
		top := func(name string) string { name, _, _ = strings.Cut(name, "/"); return name }
		switch {
		case len(word) >= 3 && word[0] == "===":
			current = top(word[2])
			if _, ok := said[current]; !ok {
				said[current], order = nil, append(order, current)
			}
			continue
		case len(word) >= 3 && word[0] == "---" && bytes.HasPrefix(line, []byte("---")):
			current = top(word[2])
			switch word[1] {
			case "PASS:":
				r.passed++
			case "SKIP:":
				r.skipped++
			case "FAIL:":
				r.failed++
				bad[current] = true
			}
		}
		said[current] = append(said[current], line...)
	}
	if !failed {
		return r
	}
	for _, name := range order {
		if bad[name] {
			r.output = append(r.output, said[name]...)
		}
	}
	if r.failed == 0 { // a panic, a time limit, or TestMain: the end of it all
		r.output = text[max(0, len(text)-20_000):]
	}
	return r
}
