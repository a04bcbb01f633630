// Package tiers checks that each test, fuzz target and test variable belongs to a step of
// testing/steps. It holds tests only.
//
// The steps' commands come from make --dry-run. A test belongs to a step if such a command selects
// it, builds its file, and gives it no cause to skip itself. The causes are the conditions around
// each call of Skip that the test can reach, as far as variables, flags and -short decide them. A
// fuzz target needs a command with -fuzz. A variable needs a command that sets it for the package
// that reads it, to the value with which it is compared.
package tiers
