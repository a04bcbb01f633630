// Package steps has the list of the project's test steps, and runs a tier of them.
//
//	make gate                        every step of the gate that has not passed with these inputs
//	make check STEP='fuzz rules'     only these
//	make check-all REUSE=false       everything again
//
// [List] has each step's commands and tier, and says what it needs and reads.
//
// Each attempt leaves STEP/HASH/TIME.log and TIME.json in the directory "steps" of the tool cache.
// HASH covers the step's commands, the files that it reads, the tests' variables and Go. With
// VERDICTS=FILE, make check-all also keeps the last verdict of each step in that file, and takes it
// for an attempt on this machine. A release is for no particular kernel, so a verdict holds on a
// machine with another one, and names its own.
//
// # Each test belongs to a step
//
// tiers_test.go checks that for tests, fuzz targets and test variables. A test belongs to a step if a
// command of its recipe selects it, builds its file, and gives it no cause to skip itself. The causes
// are the conditions around each call of Skip that the test can reach, as far as variables, flags and
// -short decide them. A fuzz target needs a command with -fuzz. A variable needs a command that sets
// it for the package that reads it, to the value with which it is compared.
//
// # Invariants
//
//  1. A run succeeds only if each of its steps has passed. One that was left out has not.
//  2. A verdict is reused only if the last attempt with the same inputs has passed, and those
//     inputs were still the same at its end.
//  3. No attempt replaces the log of another, and a pass names the failures before it.
package steps
