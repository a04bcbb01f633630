// Command maketest runs the module's tests: `make test`, `make test-full` and steps of the gate.
//
// It builds everything first (etcd, twok, the stores' servers, one test program a package) and only
// then runs the tests, because an etcd that shares its processors with a compiler misses its
// elections. `go test ./...` compiles one package while it tests another.
//
// It says what it does and how long that took, prints the output of the tests that failed, and ends
// with one line of totals. The whole output of each package is in bin/test/PACKAGE.log.
package main
