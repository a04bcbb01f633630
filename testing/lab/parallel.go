package lab

import (
	"flag"
	"strconv"
	"testing"
)

// RunParallel is for the TestMain of tests that mostly wait: up to n of them run at the same time,
// on any number of cores, unless -parallel says otherwise. It returns the exit code.
func RunParallel(m *testing.M, n int) int {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		if err := flag.Set("test.parallel", strconv.Itoa(n)); err != nil {
			panic(err)
		}
	}
	return m.Run()
}

// IsBenchmarking says whether -bench was given. It is for a TestMain.
func IsBenchmarking() bool {
	flag.Parse()
	return flag.Lookup("test.bench").Value.String() != ""
}
